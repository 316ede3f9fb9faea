package tasks

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// site is a node on which web-1-1 waits for its admission, while db-1-1, on which it depends, runs. Nothing is missing.
type site struct {
	web          *v1.Service
	task         *v1.Task
	vip          *v1.VIP
	peer         *v1.Node
	turn         int64
	cutOff       bool
	rulesFail    error
	local        map[netip.Addr][]string
	want         []host.Task
	taskAddress  netip.Addr
	otherObjects []meta.Object
}

func newSite() *site {
	s := &site{web: meta.New[v1.Service]("web"), task: meta.New[v1.Task]("web-1-1"), vip: meta.New[v1.VIP]("db"),
		peer: meta.New[v1.Node]("n2"), turn: 7, taskAddress: netip.MustParseAddr("10.0.1.3")}
	s.web.Spec.Networks, s.web.Spec.DependsOn = []string{"shop"}, []v1.Dependency{{Service: "db"}}
	s.task.Spec.Node, s.task.Spec.Service, s.task.Status.Announced = "n1", "web", "10.0.1.3"
	s.vip.Spec.Turn, s.vip.Spec.Backends = 7, []v1.Backend{{Task: "db-1-1", Node: "n1"}}
	s.peer.Status.State, s.peer.Status.Version = v1.NodeReady, meta.Release
	db := meta.New[v1.Task]("db-1-1")
	db.Spec.Node, db.Spec.Service = "n1", "db"
	s.otherObjects = []meta.Object{db, meta.New[v1.Service]("db")}
	return s
}

func (s *site) Set(_ context.Context, want []host.Task) error {
	s.want = want
	return nil
}

func (s *site) Observe(context.Context) ([]host.State, error) {
	return []host.State{{Name: "db-1-1", Attempt: 1, Phase: host.Running},
		{Name: "web-1-1", Attempt: 1, Phase: host.Creating, Address: s.taskAddress, AwaitsAdmission: true}}, nil
}

func (s *site) SetLocalTasks(_ context.Context, networks map[netip.Addr][]string) error {
	s.local = networks
	return s.rulesFail
}

// wait returns how long the task waits if nothing changes.
func (s *site) wait(t *testing.T) (waited time.Duration) {
	all := append([]meta.Object{s.web, s.task, s.vip, s.peer}, s.otherObjects...)
	for _, o := range all {
		o.SetDefaults()
	}
	k := &Controller{Node: "n1", Host: s, Disconnected: func() bool { return s.cutOff }, Admission: &Admission{Isolation: s, Wake: func() {}}}
	k.Admission.Applied(s.turn)
	contract := k.Contract()
	for {
		r, err := k.Reconcile(t.Context(), control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, controltest.Start.Add(waited)), "")
		if w := s.want[1]; err == nil && (!w.NeedsAdmission || w.Admitted == s.taskAddress) {
			return waited
		}
		if waited += r.After; err != nil || r.After == 0 || waited > time.Minute {
			t.Fatalf("the task waits for good: %v", err)
		}
	}
}

func TestWideSubnet(t *testing.T) {
	for _, vipName := range []string{"web", "another"} {
		s, vip := newSite(), meta.New[v1.VIP](vipName)
		s.web.Metadata.Annotate(v1.AnnotationAllPorts, "true")
		vip.Spec.SourceNAT = &v1.SourceNAT{Incoming: true}
		s.otherObjects = append(s.otherObjects, vip)
		s.wait(t)
		if !s.want[1].WideSubnet {
			t.Errorf("with the VIP %s: the task has no wide subnet", vipName)
		}
	}
}

func TestAdmission(t *testing.T) {
	unannounced := func(s *site) { s.task.Status.Announced = "10.0.1.9" }
	for name, x := range map[string]struct {
		change func(*site)
		wait   time.Duration
	}{
		"complete":              {func(*site) {}, 0},
		"unannounced":           {unannounced, maxClusterWait},
		"peer is down":          {func(s *site) { unannounced(s); s.peer.Status.State = v1.NodeDown }, 0},
		"default network":       {func(s *site) { unannounced(s); s.web.Spec.Networks = nil }, 0},
		"cut off":               {func(s *site) { unannounced(s); s.vip.Spec.Backends, s.cutOff = nil, true }, 0},
		"dependency not listed": {func(s *site) { s.vip.Spec.Backends = nil }, maxClusterWait},
		"VIP not applied":       {func(s *site) { s.turn = 6 }, maxLocalWait},
		"rules fail":            {func(s *site) { s.rulesFail, s.cutOff = errors.New("no"), true }, maxLocalWait},
		"nothing to wait for":   {func(s *site) { s.web.Spec.Networks, s.web.Spec.DependsOn, s.turn = nil, nil, -1 }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite()
			x.change(s)
			if got := s.wait(t); got != x.wait {
				t.Errorf("waits for %s, want %s", got, x.wait)
			}
			if got := s.local[s.taskAddress]; !slices.Equal(got, s.web.Spec.Networks) {
				t.Errorf("the rules have it on %v", got)
			}
		})
	}
}
