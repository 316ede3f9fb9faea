package serviceproxy

import (
	"context"
	"maps"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// localView is what the node knows before the leader, or without one: which nodes are silent, and where and how its own tasks run.
type localView struct {
	node   string
	silent map[string]bool
	tasks  map[string]localTask // nil: unknown
	// Both follow from tasks.
	users map[string][]string     // the services whose tasks have an address
	ready map[string][]v1.Backend // by service, sorted by name
}

// localTask is a task of this node.
type localTask struct {
	service, address string // "": unknown
	slot             int
	serving          bool // its process runs and has not failed its check
	ready            bool // the leader would list it
}

func (c Controller) localView(ctx context.Context, tx *control.Tx) localView {
	v := localView{node: c.Node, silent: map[string]bool{}}
	if c.Mesh != nil {
		for _, p := range c.Mesh.Mesh().Peers {
			if p.Silent {
				v.silent[p.Name] = true
			}
		}
	}
	if c.Tasks == nil {
		return v
	}
	states, err := c.Tasks.Observe(ctx)
	if err != nil {
		return v
	}
	v.tasks, v.users, v.ready = map[string]localTask{}, map[string][]string{}, map[string][]v1.Backend{}
	for _, s := range states {
		if s.Within != "" {
			continue
		}
		own := localTask{serving: s.Phase == host.Running && s.Reason != host.ReasonNotReady}
		if t, ok := control.Get[v1.Task](tx, s.Name); ok {
			own.service, own.slot = t.Spec.Service, t.Spec.Slot
			own.ready = own.serving && isReady(t)
		}
		if s.Address.IsValid() {
			own.address = s.Address.String()
			v.users[own.address] = append(v.users[own.address], own.service)
			if own.ready {
				v.ready[own.service] = append(v.ready[own.service], v1.Backend{Task: s.Name, Slot: own.slot, Node: c.Node, Address: own.address})
			}
		}
		v.tasks[s.Name] = own
	}
	return v
}

func isReady(t *v1.Task) bool { return t.Status.Ready && t.Metadata.Deleted.IsZero() }

// correct returns a VIP as it would be if the leader knew what this node knows.
func (v localView) correct(vip *v1.VIP) v1.VIPSpec {
	spec, service := vip.Spec, vip.Metadata.Name
	spec.Unready, spec.Peers = v.relocate(service, spec.Unready), v.relocate(service, spec.Peers)
	spec.Others = without(spec.Others, func(address string) bool { return v.reused(service, address) })
	listed := v.relocate(service, spec.Backends)
	if spec.Backends = without(listed, v.unavailable); len(spec.Backends) == 0 {
		spec.Backends = v.ready[service]
	}
	if len(spec.Backends) == 0 { // they may be back before a client gives up
		spec.Backends = listed
	}
	return spec
}

// relocate gives the tasks of this node their present addresses. It removes those that have none, if another service has their old one.
func (v localView) relocate(service string, all []v1.Backend) []v1.Backend {
	if !slices.ContainsFunc(all, func(b v1.Backend) bool { return b.Node == v.node && b.Address != v.tasks[b.Task].address }) {
		return all
	}
	out := make([]v1.Backend, 0, len(all))
	for _, b := range all {
		if address := v.tasks[b.Task].address; b.Node == v.node && address != "" {
			b.Address = address
		} else if b.Node == v.node && v.reused(service, b.Address) {
			continue
		}
		out = append(out, b)
	}
	return out
}

// reused reports whether an address belongs to a task of this node, but to none of a service.
func (v localView) reused(service, address string) bool {
	users := v.users[address]
	return len(users) > 0 && !slices.Contains(users, service) && !slices.Contains(users, "")
}

// unavailable reports whether a task cannot answer, because its node is silent, or because it is on this node and does not run.
func (v localView) unavailable(b v1.Backend) bool {
	return v.silent[b.Node] || v.tasks != nil && b.Node == v.node && !v.tasks[b.Task].serving
}

// affectedVIPs returns the VIPs that need other corrections than in the last run. It only looks at those with tasks on a node whose
// view has changed.
func (c Controller) affectedVIPs(tx *control.Tx, now localView) (names []string) {
	was, suspects := c.State.view, map[string]*v1.VIP{}
	nodes := append(missing(was.silent, now.silent), missing(now.silent, was.silent)...)
	if !maps.Equal(was.tasks, now.tasks) || (was.tasks == nil) != (now.tasks == nil) {
		nodes = append(nodes, c.Node)
		for _, tasks := range []map[string]localTask{was.tasks, now.tasks} { // the index has only backends
			for _, t := range tasks {
				if vip, ok := control.Get[v1.VIP](tx, t.service); ok {
					suspects[t.service] = vip
				}
			}
		}
	}
	for _, n := range nodes {
		for _, vip := range control.Where[v1.VIP](tx, v1.ByNode, n) {
			suspects[vip.Metadata.Name] = vip
		}
	}
	for name, vip := range suspects {
		a, b := was.correct(vip), now.correct(vip)
		if !slices.Equal(a.Backends, b.Backends) || !slices.Equal(a.Unready, b.Unready) || !slices.Equal(a.Peers, b.Peers) || !slices.Equal(a.Others, b.Others) {
			names = append(names, name)
		}
	}
	return names
}

// missing returns the elements of a that are not in b.
func missing(a, b map[string]bool) (out []string) {
	for n := range a {
		if !b[n] {
			out = append(out, n)
		}
	}
	return out
}

// without returns all but the elements that match. It copies only if there are any.
func without[T any](all []T, match func(T) bool) []T {
	if !slices.ContainsFunc(all, match) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), match)
}
