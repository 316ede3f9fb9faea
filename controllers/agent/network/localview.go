package network

import (
	"context"
	"maps"
	"reflect"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// localView is what the node knows before the leader, or without one: how other nodes are, and where and how its own tasks run.
type localView struct {
	node       string
	neighbours map[string]neighbour
	tasks      map[string]localTask // nil: unknown
	// Both follow from tasks.
	users map[string][]string     // the services whose tasks have an address
	ready map[string][]v1.Backend // by service, sorted by name
}

// localTask is a task of this node.
type localTask struct {
	service, address string // "": unknown
	slot             int
	rank             rank
	ready            bool // the leader would list it
}

// rank says how likely a task is to serve a connection. Only the tasks with the highest rank in a service get any.
type rank int

const (
	rankAbsent rank = iota // it does not run, or its node is silent
	rankUnready
	rankBlocked // the firewall of its node drops connections, perhaps only those from elsewhere
	rankServing
)

func rankOf(s host.State) rank {
	switch {
	case s.Phase != host.Running:
		return rankAbsent
	case s.Reason == host.ReasonNotReady || s.Reason == host.ReasonStarting:
		return rankUnready
	}
	return rankServing
}

func (c ServiceProxy) localView(ctx context.Context, tx *control.Tx) localView {
	v := c.ownTasks(ctx, tx)
	v.neighbours = c.neighbours(tx, v.tasks)
	return v
}

func (c ServiceProxy) ownTasks(ctx context.Context, tx *control.Tx) localView {
	v := localView{node: c.Node}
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
		own := localTask{rank: rankOf(s)}
		if t, ok := control.Get[v1.Task](tx, s.Name); ok {
			own.service, own.slot = t.Spec.Service, t.Spec.Slot
			own.ready = own.rank == rankServing && isReady(t)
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

// correct returns a service as it would be if the leader knew what this node knows.
func (v localView) correct(vip *v1.VIP) host.Service {
	s := serviceOf(vip.Metadata.Name, vip.Spec)
	s.Peers = v.relocate(s.Name, s.Peers)
	s.Unready = v.reachable(v.relocate(s.Name, s.Unready))
	s.Others = without(s.Others, func(address string) bool { return v.reused(s.Name, address) })
	listed := v.relocate(s.Name, s.Backends)
	best := v.bestRank(s.Name, listed)
	// Unlisted tasks are a last resort: the leader may be holding them back, as in a BlueGreen update.
	if best < rankBlocked {
		listed = v.withSuccessors(s.Name, listed)
		best = v.bestRank(s.Name, listed)
	}
	// The last backends stay whatever their rank: they may be back before a client gives up.
	s.Backends = without(listed, func(b v1.Backend) bool { return v.rank(s.Name, b) < best })
	if own := v.ready[s.Name]; best < rankBlocked && len(own) > 0 {
		s.Backends, best = own, rankServing
	}
	for _, b := range listed {
		r := v.rank(s.Name, b)
		if r == best {
			continue
		}
		if r == rankBlocked {
			s.Blocked = append(s.Blocked, b)
		}
		if len(s.Networks) > 0 { // it may need its networks to become ready
			s.Others = append(slices.Clip(s.Others), b.Address)
		}
	}
	return s
}

func (v localView) bestRank(service string, all []v1.Backend) rank {
	best := rankAbsent
	for _, b := range all {
		best = max(best, v.rank(service, b))
	}
	return best
}

// withSuccessors adds the ready tasks that other nodes report in the slots of the listed ones.
func (v localView) withSuccessors(service string, listed []v1.Backend) []v1.Backend {
	all := slices.Clip(listed)
	for _, b := range listed {
		for _, t := range v.neighbours[b.Node].inSlotOf(service, b) {
			b.Address = t.Address.String()
			known := slices.ContainsFunc(all, func(o v1.Backend) bool { return o.Address == b.Address })
			if !known && v.rank(service, b) >= rankBlocked {
				all = append(all, b)
			}
		}
	}
	return all
}

// reachable returns the tasks on nodes that are neither silent nor blocked, or all if there are none.
func (v localView) reachable(all []v1.Backend) []v1.Backend {
	some := without(all, func(b v1.Backend) bool {
		n := v.neighbours[b.Node]
		return n.silent || n.blocked
	})
	if len(some) == 0 {
		return all
	}
	return some
}

// relocate gives tasks their present addresses. It removes those that have none, if another service has their old one.
func (v localView) relocate(service string, all []v1.Backend) []v1.Backend {
	moved := func(b v1.Backend) bool {
		address, ok := v.locate(service, b)
		return !ok || address != b.Address
	}
	if !slices.ContainsFunc(all, moved) {
		return all
	}
	out := make([]v1.Backend, 0, len(all))
	for _, b := range all {
		address, ok := v.locate(service, b)
		// A task and its successor may both be listed.
		duplicate := slices.ContainsFunc(out, func(o v1.Backend) bool { return o.Slot == b.Slot && o.Address == address })
		if ok && !duplicate {
			b.Address = address
			out = append(out, b)
		}
	}
	return out
}

func (v localView) locate(service string, b v1.Backend) (address string, ok bool) {
	if b.Node != v.node {
		return v.neighbours[b.Node].locate(service, b)
	}
	if own := v.tasks[b.Task]; own.address != "" {
		return own.address, true
	}
	return b.Address, !v.reused(service, b.Address)
}

// reused reports whether an address belongs to a task of this node, but to none of a service.
func (v localView) reused(service, address string) bool {
	users := v.users[address]
	return len(users) > 0 && !slices.Contains(users, service) && !slices.Contains(users, "")
}

func (v localView) rank(service string, b v1.Backend) rank {
	switch {
	case b.Node != v.node:
		return v.neighbours[b.Node].rank(service, b)
	case v.tasks == nil:
		return rankServing
	}
	return v.tasks[b.Task].rank
}

// affectedVIPs returns the VIPs that need other corrections than in the last run. If only the tasks of this node have
// changed, which is the frequent case, it looks only at their VIPs.
func (c ServiceProxy) affectedVIPs(tx *control.Tx, now localView) (names []string) {
	was, suspects := c.State.view, map[string]*v1.VIP{}
	if !reflect.DeepEqual(was.neighbours, now.neighbours) {
		for _, vip := range control.List[v1.VIP](tx) {
			suspects[vip.Metadata.Name] = vip
		}
	} else if !maps.Equal(was.tasks, now.tasks) || (was.tasks == nil) != (now.tasks == nil) {
		for _, vip := range control.Where[v1.VIP](tx, v1.ByNode, c.Node) {
			suspects[vip.Metadata.Name] = vip
		}
		for _, tasks := range []map[string]localTask{was.tasks, now.tasks} { // the index has only backends
			for _, t := range tasks {
				if vip, ok := control.Get[v1.VIP](tx, t.service); ok {
					suspects[t.service] = vip
				}
			}
		}
	}
	for name, vip := range suspects {
		if !reflect.DeepEqual(was.correct(vip), now.correct(vip)) {
			names = append(names, name)
		}
	}
	return names
}

// without returns all but the elements that match. It copies only if there are any.
func without[T any](all []T, match func(T) bool) []T {
	if !slices.ContainsFunc(all, match) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), match)
}
