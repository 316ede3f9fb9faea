package fakeagents

import (
	"context"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/images"
	"warren.io/warren/controllers/agent/network"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/agent/tasks"
	"warren.io/warren/controllers/events"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/cachestore"
)

type agent struct {
	name, dir string
	link      link
	conn      *client.Store
}

func (a *agent) join(ctx context.Context, text string) error {
	token, err := pki.ParseToken(text)
	if err != nil {
		return err
	}
	applicant, err := pki.NewJoinRequest(a.name, token.Pin)
	if err != nil {
		return err
	}
	csr, err := applicant.CSR()
	if err != nil {
		return err
	}
	s, err := client.Dial(a.link.managers[0], client.Options{TLS: applicant.TLS(), Dial: a.link.dial})
	if err != nil {
		return err
	}
	defer s.Close()
	joined, err := s.Membership.Join(ctx, rpc.JoinParams{Token: text, Name: a.name, CSR: csr})
	if err != nil {
		return err
	}
	if err := applicant.Save(a.dir, joined.Certificate, joined.Authority); err != nil {
		return err
	}
	keys, err := pki.OpenNode(a.dir)
	if err != nil {
		return err
	}
	a.conn, err = client.Dial(a.link.managers[0], client.Options{TLS: keys.TLS(), Dial: a.link.dial})
	return err
}

func (a *agent) run(ctx context.Context) {
	defer a.conn.Close()
	var all sync.WaitGroup
	defer all.Wait()
	cache := a.openCache()
	all.Go(func() { cache.Run(ctx) })
	pace, turns := make(chan time.Duration, 1), make(chan int64, 1)
	all.Go(func() {
		if cache.Await(ctx) == nil {
			engine := &control.Engine{Name: "agent", Store: cache, Kinds: v1.Kinds, Log: logr.Discard(), Record: a.newEvent}
			for _, c := range a.controllers(engine, pace, turns) {
				engine.Controllers = append(engine.Controllers, queued{c})
			}
			_ = engine.Run(ctx)
		}
	})
	signs := &client.Heartbeats{Interval: v1.DefaultHeartbeat, Intervals: pace, Revisions: turns}
	for ctx.Err() == nil {
		_ = a.conn.Membership.Heartbeat(ctx, signs, func([]string) {})
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

func (a *agent) openCache() *cachestore.Store {
	c := cachestore.Config{Dir: filepath.Join(a.dir, "journal"), Node: a.name, Kinds: v1.Kinds,
		Remote: a.conn.WithDeltas(), Log: logr.Discard(),
		Anchor: meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}, CheckAnchor: func(meta.Object) error { return nil }}
	for _, k := range v1.Kinds {
		c.MemoryOnly = append(c.MemoryOnly, k.Name)
	}
	return cachestore.Open(c)
}

// newEvent names the node, as managers demand.
func (a *agent) newEvent(find func(meta.Key) (meta.Object, bool), source string, e control.Event, now time.Time) meta.Object {
	event := events.Record(find, source, e, now).(*v1.Event)
	event.Spec.Node = a.name
	return event
}

// latest returns a function that puts a value into a channel of capacity one, in place of a value that was not received yet.
func latest[T any](c chan T) func(T) {
	return func(v T) {
		select {
		case <-c:
		default:
		}
		c <- v
	}
}

func (a *agent) controllers(engine *control.Engine, pace chan time.Duration, turns chan int64) []control.Controller {
	machine := fake.New(time.Now)
	machine.OnChange = func() { engine.Enqueue(tasks.Name, "") }
	return []control.Controller{
		agentnode.Controller{Node: a.name, Machine: machine, Network: machine, Role: v1.RoleWorker, SetRole: func(v1.Role) {}, SetHeartbeat: latest(pace),
			MTU: func() int { return machine.Mesh().MTU }},
		network.Mesh{Node: a.name, Role: v1.RoleWorker, Mesh: machine},
		&tasks.Controller{Node: a.name, Host: instant{machine}},
		network.ServiceProxy{State: &network.ProxyState{}, Node: a.name, Hosts: []host.Services{noRules{}}, Applied: latest(turns)},
		images.Controller{Host: machine, State: &images.State{}},
	}
}

// processors has a slot for each controller that may run. If all agents ran at once, they would outrun the garbage
// collector that they share, which then holds up their heartbeats for seconds.
var processors = make(chan struct{}, max(8, runtime.NumCPU()))

// queued is a controller that waits for a processor.
type queued struct{ control.Controller }

// Reconcile implements control.Controller.
func (c queued) Reconcile(ctx context.Context, tx *control.Tx, item string) (control.Result, error) {
	processors <- struct{}{}
	defer func() { <-processors }()
	return c.Controller.Reconcile(ctx, tx, item)
}

// instant is a machine that takes all steps at once.
type instant struct{ *fake.Machine }

// Set implements host.Tasks.
func (m instant) Set(ctx context.Context, want []host.Task) error {
	err := m.Machine.Set(ctx, want)
	for at, ok := m.Next(); ok && !at.After(time.Now()); at, ok = m.Next() {
		m.Tick()
	}
	return err
}

// noRules is a host.Services that keeps nothing: the agents share their processors with the managers that are measured.
type noRules struct{}

// SetServices implements host.Services.
func (noRules) SetServices(context.Context, []host.Service) error { return nil }

// UpdateServices implements host.Services.
func (noRules) UpdateServices(context.Context, []host.Service, []string) error { return nil }
