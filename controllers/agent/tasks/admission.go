package tasks

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// How long a task waits for its network. Then it starts all the same: a program that can try again is better than none.
const (
	maxClusterWait = 3 * time.Second  // for the leader and the other nodes, one of which may have just failed
	maxLocalWait   = 10 * time.Second // for the rules of this machine
)

// Admission holds back a process until its network is complete: all nodes know to which networks its address belongs, and this one
// resolves and routes the services that it depends on. Tasks without named networks and dependencies do not wait.
type Admission struct {
	// Isolation is told about the tasks of this node without a detour through the leader. It may be nil.
	Isolation host.Isolation
	// Addresses is told which addresses the tasks had, before any of them starts. It may be nil.
	Addresses host.Addresses
	// Wake has the controller run.
	Wake func()

	applied atomic.Int64 // one more than the turn of VIPs that this machine has applied; 0 before the first
	waiting atomic.Bool
	tickets map[string]ticket // by task
}

// ticket is the admission of an address of a task. It lasts while the address does, so that a restart does not wait.
type ticket struct {
	uid      int64
	address  netip.Addr
	since    time.Time
	admitted bool
}

// Applied takes the turn of VIPs that the machine has applied.
func (a *Admission) Applied(turn int64) {
	if a.applied.Store(turn + 1); a.waiting.Load() {
		a.Wake()
	}
}

// admissions is one run of an Admission.
type admissions struct {
	*Controller
	tx       *control.Tx
	all      []*v1.Task
	seen     []host.State
	isolated bool // the rules of this machine know its tasks
	next     map[string]ticket
	waits    bool
}

// beginAdmissions tells the machine the addresses and networks of its tasks. The result is nil without an Admission.
func (c *Controller) beginAdmissions(ctx context.Context, tx *control.Tx, all []*v1.Task, seen []host.State) *admissions {
	if c.Admission == nil {
		return nil
	}
	c.Admission.waiting.Store(true) // until it is known, so that no turn is missed
	r := &admissions{Controller: c, tx: tx, all: all, seen: seen, isolated: true, next: map[string]ticket{}}
	if c.Admission.Addresses != nil {
		c.Admission.Addresses.SetClaims(addressClaims(all, seen))
	}
	if c.Admission.Isolation == nil {
		return r
	}
	local, services := map[netip.Addr][]string{}, map[netip.Addr]string{}
	for _, t := range all {
		networks := t.Spec.Networks
		if t.Spec.Job == "" {
			networks = r.networksOf(cmp.Or(t.Spec.NetworkOf, t.Spec.Service))
		}
		if len(networks) > 0 {
			if s := attachedState(t, seen); s != nil && !t.Spec.HostNetwork {
				local[s.Address] = networks
				services[s.Address] = cmp.Or(t.Spec.NetworkOf, t.Spec.Service)
			}
		}
	}
	if nat, ok := c.Admission.Isolation.(host.SourceNAT); ok {
		nat.SetLocalServices(services)
	}
	r.isolated = c.Admission.Isolation.SetLocalTasks(ctx, local) == nil // the service proxy reports errors, and tries again
	return r
}

// networksOf returns the networks that a service names. A job, or a service that is gone, has only its VIP.
func (r *admissions) networksOf(service string) []string {
	if s, ok := control.Get[v1.Service](r.tx, service); ok {
		return s.Spec.Networks
	}
	if v, ok := control.Get[v1.VIP](r.tx, service); ok {
		return v.Spec.Networks
	}
	return nil
}

func (r *admissions) namesNetworks(svc *v1.Service) bool {
	return len(svc.Spec.Networks) > 0 || len(r.networksOf(svc.Metadata.Name)) > 0
}

// seesVirtualIPs reports whether the clients of a service connect from their virtual IPs.
func (r *admissions) seesVirtualIPs(svc *v1.Service) bool {
	if v, ok := control.Get[v1.VIP](r.tx, svc.Metadata.Name); ok {
		return v.Spec.SourceNAT != nil && v.Spec.SourceNAT.Incoming
	}
	// The service is new, and its VIP is on the way.
	return v1.HasAllPorts(svc) && r.namesNetworks(svc)
}

func (r *admissions) end() {
	if r != nil {
		r.Admission.tickets = r.next
		r.Admission.waiting.Store(r.waits)
	}
}

// stateOf returns the state of a task's main container, or nil.
func stateOf(t *v1.Task, seen []host.State) *host.State {
	at, _ := slices.BinarySearchFunc(seen, t.Metadata.Name, func(s host.State, name string) int { return strings.Compare(s.Name, name) })
	return first(seen[at:], t)
}

// attachedState returns a container of a task that has its address, preferably one that waits for its admission, or nil. An address
// from before a reboot may belong to another task by now.
func attachedState(t *v1.Task, seen []host.State) (found *host.State) {
	states := containerStates(t, seen)
	if s := stateOf(t, seen); s != nil {
		states = append(states, *s)
	}
	for i := range states {
		if s := &states[i]; s.Address.IsValid() && !s.Cold && (found == nil || !found.AwaitsAdmission) {
			found = s
		}
	}
	return found
}

// admit decides whether the containers of a task may start at their address.
func (r *admissions) admit(t *v1.Task, d *decision, containers []host.Task) {
	if r == nil {
		return
	}
	svc, ok := serviceOf(r.tx, t)
	if !ok || !r.namesNetworks(svc) && len(svc.Spec.DependsOn) == 0 {
		return
	}
	k := r.Admission.tickets[t.Metadata.Name]
	if s := attachedState(t, r.seen); s != nil {
		if now := r.tx.Now(); k.uid != t.Metadata.UID || k.address != s.Address || now.Before(k.since) {
			k = ticket{uid: t.Metadata.UID, address: s.Address}
		}
		d.status.Address = s.Address.String() // init containers and sidecars have it first
		if k.admitted = k.admitted || s.Phase == host.Running; !k.admitted && s.AwaitsAdmission {
			r.check(t, svc, &k, d)
		}
	}
	r.next[t.Metadata.Name] = k
	for i := range containers {
		containers[i].WideSubnet = r.seesVirtualIPs(svc)
		if containers[i].NeedsAdmission = true; k.admitted && k.uid == t.Metadata.UID {
			containers[i].Admitted = k.address
		}
	}
}

// check admits a waiting task if its network is complete, or it has waited long enough.
func (r *admissions) check(t *v1.Task, svc *v1.Service, k *ticket, d *decision) {
	if k.since.IsZero() {
		k.since = r.tx.Now()
	}
	var lacks string
	limit := maxClusterWait
	switch alone := r.Disconnected != nil && r.Disconnected(); {
	case !r.applied(svc):
		lacks, limit = "this node has not applied the rules for its networks and dependencies", maxLocalWait
	case !alone && !r.listed(svc):
		lacks = "the leader has not listed the tasks that it depends on"
	case !alone && r.namesNetworks(svc) && t.Status.Announced != k.address.String() && r.hasPeers():
		lacks = "not all nodes have confirmed its address"
	}
	left := limit - r.tx.Now().Sub(k.since)
	if k.admitted = lacks == "" || left <= 0; !k.admitted {
		r.waits = true
		r.tx.RequeueAfter(left)
	} else if lacks != "" && d.event.Reason == "" {
		d.event = control.Event{Warning: true, Reason: "NetworkIncomplete", Message: "starts although " + lacks + "; its first connections may fail"}
	}
}

// applied reports whether this machine has applied what it knows about the networks and the dependencies of a service.
func (r *admissions) applied(svc *v1.Service) bool {
	turn := r.Admission.applied.Load() - 1
	isolated := r.isolated || !r.namesNetworks(svc)
	return turn >= 0 && isolated && !slices.ContainsFunc(svc.Spec.DependsOn, func(on v1.Dependency) bool {
		v, ok := control.Get[v1.VIP](r.tx, on.Service)
		return ok && v.Spec.Turn > turn
	})
}

// listed reports whether the VIPs of a service's dependencies lead to a task. This node sees its own tasks start before the leader does.
func (r *admissions) listed(svc *v1.Service) bool {
	return !slices.ContainsFunc(svc.Spec.DependsOn, func(on v1.Dependency) bool {
		v, ok := control.Get[v1.VIP](r.tx, on.Service)
		if on.Condition == v1.DependsCompleted || ok && len(v.Spec.Backends) > 0 {
			return false
		}
		return slices.ContainsFunc(r.all, func(t *v1.Task) bool {
			if t.Spec.Service != on.Service || !t.Metadata.Deleted.IsZero() {
				return false
			}
			s := stateOf(t, r.seen)
			if s == nil || s.Phase != host.Running {
				return false
			}
			return s.Reason == "" || ok && v.Spec.AllPortsAddress != "" && len(v.Spec.Unready) == 0
		})
	})
}

// hasPeers reports whether there are other nodes that are Ready.
func (r *admissions) hasPeers() bool {
	isPeer := func(n *v1.Node) bool { return n.Metadata.Name != r.Node && n.Status.State == v1.NodeReady }
	return slices.ContainsFunc(control.List[v1.Node](r.tx), isPeer)
}
