// Package site keeps a live copy of one cluster for the pages of warrenctl ui. It is connected only while a page shows the cluster.
package site

import (
	"context"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/projects"
)

// linger is how long a site stays connected after its last page, so that the next page needs no new list.
const linger = time.Minute

// Site is a cluster with the user's login for it. Its methods are safe for concurrent use.
type Site struct {
	// Name is that of the context, or Local.
	Name string
	// Flags say where to connect. They name a context or a server, so that a change of the current context does not redirect them.
	Flags ctl.ClientFlags

	life    context.Context
	program *ctl.Program
	changed func()
	// isShared is true if several people see the site, so that it must not name the one whose key it uses.
	isShared bool

	mu       sync.Mutex
	state    State
	users    int
	stop     context.CancelFunc // nil while it is not followed
	idle     *time.Timer
	restart  context.CancelCauseFunc // ends the present attempt to follow, if there is one
	session  *session                // nil without a connection
	findings cachedFindings
	answers  map[meta.Key]*answer
	meters   map[string]*meter
	plots    map[meta.Key][]Point
	pasts    map[Range]*fetchedPast
}

// Local is the name of the site that has no context.
const Local = "local"

// New returns a site that can be used until ctx ends. It calls changed after each change of its State.
func New(ctx context.Context, p *ctl.Program, name string, flags ctl.ClientFlags, changed func()) *Site {
	return &Site{Name: name, Flags: flags, life: ctx, program: p, changed: changed,
		answers: map[meta.Key]*answer{}, meters: map[string]*meter{}, plots: map[meta.Key][]Point{}, pasts: map[Range]*fetchedPast{}}
}

// NewShared is like New, for several people with equal rights. p.Resolve lends it the key of one of them.
func NewShared(ctx context.Context, p *ctl.Program, name string, flags ctl.ClientFlags, changed func()) *Site {
	s := New(ctx, p, name, flags, changed)
	s.isShared = true
	return s
}

// Reconnect makes the site give up the key that it uses, and resolve its endpoint again.
func (s *Site) Reconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restart != nil {
		s.restart(errHandover)
	}
}

// State is what is known of a site.
type State struct {
	// Snapshot is nil until the cluster has answered.
	Snapshot *control.Snapshot
	// Stale says why the snapshot may be out of date, and is empty while it is current. Seen is when it last was.
	Stale string
	Seen  time.Time
	// Reachable is true while a node answers, if only with its own outdated copy.
	Reachable bool
	User      rpc.Identity
	// TechnicianOf has the projects to which a technician is limited, if that is known.
	TechnicianOf []string
	// Info is about the node that answers.
	Info rpc.Info
}

// MayWrite reports whether the user's role may change an object that the user sees. The cluster enforces that, whatever a page offers.
func (s State) MayWrite(o meta.Object) bool {
	role := v1.Role(s.User.Role)
	if role.IsLimited() {
		return role == v1.RoleProjectOperator && projects.IsWritable(o)
	}
	if ingress, ok := o.(*v1.Ingress); ok && ingress.Spec.UIHost() != "" {
		return role == v1.RoleAdmin
	}
	return role.AtLeast(access.RolesFor(o.Key().Kind).Write)
}

// MayRestart is like MayWrite, for the one change that technicians may make too.
func (s State) MayRestart(svc *v1.Service) bool {
	if v1.Role(s.User.Role) == v1.RoleTechnician {
		return len(s.TechnicianOf) == 0 || projects.IsInAny(svc, s.TechnicianOf)
	}
	return s.MayWrite(svc)
}

// MayRead reports whether the user's role may read objects of a kind.
func (s State) MayRead(kind string) bool {
	return v1.Role(s.User.Role).Unlimited().AtLeast(access.RolesFor(kind).Read)
}

// OnWorker reports whether the snapshot is that of a worker, which knows only its own part of the cluster.
func (s State) OnWorker() bool {
	if s.Snapshot == nil {
		return false
	}
	o, ok := s.Snapshot.Get(meta.Key{Kind: v1.NodeKind.Name, Name: s.Info.Node})
	return ok && o.(*v1.Node).Status.Role == v1.RoleWorker
}

// Input returns what the answers of why are based on.
func (s State) Input(now time.Time) health.Input {
	in := health.Input{Snapshot: s.Snapshot, Now: now, Node: s.Info.Node, Stale: s.Stale != "", WithoutSecrets: true}
	for _, c := range s.Info.Ready {
		in.AddCheck(c.Name, c.OK, c.Message)
	}
	return in
}

// State returns the present state.
func (s *Site) State() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := s.state
	if s.isShared {
		state.User.Name = ""
	}
	if state.Stale == "" && state.Snapshot != nil && time.Since(state.Seen) > probeInterval+probeTimeout { // as after this machine has slept
		state.Stale, state.Reachable = "waiting for an answer from the cluster", false
	}
	return state
}

// Use follows the cluster until release is called.
func (s *Site) Use() (release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users++; s.idle != nil {
		s.idle.Stop()
	}
	if s.stop == nil {
		var ctx context.Context
		ctx, s.stop = context.WithCancel(s.life)
		go s.follow(ctx)
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.users--; s.users == 0 {
			s.idle = time.AfterFunc(linger, s.disconnect)
		}
	}
}

// disconnect forgets the cluster, so that no later page mistakes an old snapshot for a current one.
func (s *Site) disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users > 0 || s.stop == nil {
		return
	}
	s.stop()
	s.stop, s.session, s.state, s.findings = nil, nil, State{}, cachedFindings{}
	clear(s.answers)
	clear(s.meters)
	clear(s.plots)
	clear(s.pasts)
}

// update runs change under the lock, unless ctx has ended.
func (s *Site) update(ctx context.Context, change func()) {
	s.mu.Lock()
	if ctx.Err() == nil {
		change()
	}
	s.mu.Unlock()
	s.changed()
}

type cachedFindings struct {
	of  *control.Snapshot
	at  time.Time
	all []health.Finding
}

// findingsAge is how long findings are kept while nothing changes. They depend on the time, but not on each second.
const findingsAge = 5 * time.Second

// Findings is health.Findings, computed once for all pages.
func (s *Site) Findings(in health.Input) []health.Finding {
	s.mu.Lock()
	known := s.findings
	s.mu.Unlock()
	if known.of == in.Snapshot && in.Now.Sub(known.at) < findingsAge {
		return known.all
	}
	all := health.Findings(in)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.findings = cachedFindings{in.Snapshot, in.Now, all}
	return all
}
