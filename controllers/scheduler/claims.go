package scheduler

import (
	"math"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
)

// claimOf returns the rank of a task, which orders both the queue and the victims of a preemption.
func (r *round) claimOf(t *v1.Task, others int) v1.Claim {
	needed := r.replicasOf(t.Spec.Service).needed
	return v1.Claim{Task: t.Metadata.Name, Priority: r.cluster.priorities.of(t), Others: others, Needed: needed}
}

// replicaCount counts the slots of a service or job that have a task on a node.
type replicaCount struct {
	placed int  // including those that have been given room in this run
	steady int  // those that were there before, on a node that is ready and not drained
	ready  int  // of the steady ones
	needed bool // another service depends on it
}

// replicasOf returns the count of a service, which follows the decisions of this round.
func (r *round) replicasOf(service string) *replicaCount {
	if st := r.replicas[service]; st != nil {
		return st
	}
	st := r.cachedReplicas(service)
	st.needed = len(control.Where[v1.Service](r.tx, v1.BySource, serviceKey(service))) > 0
	r.replicas[service] = &st
	return &st
}

// cachedReplicas saves counting, round after round, the services that have tasks on lost or full nodes.
func (r *round) cachedReplicas(service string) replicaCount {
	s := r.cluster.byService[service]
	if s == nil {
		return replicaCount{}
	}
	if s.replicas == nil {
		s.replicas = r.countSlots(service, s.nodes)
	}
	return *s.replicas
}

func (r *round) countSlots(service string, nodes []*nodeInfo) *replicaCount {
	type slotKey struct {
		number int
		node   string
	}
	slots := map[slotKey]replicaCount{}
	for _, n := range nodes {
		for _, t := range n.services[service] {
			isNew := t.Spec.Node != n.name // bound or nominated in this round
			isLost := !isNew && placement.NeedsStandIn(t, n.node)
			if isLost || r.leaves(t) {
				continue
			}
			key := slotKey{t.Spec.Slot, t.Spec.OnlyNode}
			one := slots[key]
			if !isNew && isReady(t, n) && n.node.Spec.Drain == "" {
				one.steady = 1
				one.ready = max(one.ready, oneIf(t.Status.Ready))
			}
			slots[key] = one
		}
	}
	st := &replicaCount{}
	for _, one := range slots {
		st.placed++
		st.steady += one.steady
		st.ready += one.ready
	}
	return st
}

// countReplica records that a task is about to be given room.
func (r *round) countReplica(t *v1.Task) { r.replicasOf(t.Spec.Service).placed++ }

// isFirst reports whether a task would be the only one of its service that can run.
func (r *round) isFirst(t *v1.Task) bool {
	return r.ownerOf(t) != nil && r.replicasOf(t.Spec.Service).placed == 0
}

// ownerOf returns the service of a task, or nil if that is gone or the task belongs to a job.
func (r *round) ownerOf(t *v1.Task) *v1.Service {
	if svc, ok := control.Get[v1.Service](r.tx, t.Spec.Service); ok && svc.Metadata.UID == t.Metadata.Owner.UID {
		return svc
	}
	return nil
}

// leaves reports whether the room of a task comes free without anything else being done.
func (r *round) leaves(t *v1.Task) bool { return r.displaced[t.Metadata.Name] || departs(r.tx, t) }

func serviceKey(name string) string { return meta.Key{Kind: v1.ServiceKind.Name, Name: name}.String() }

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

// priorities are those of services, by name, unless they are 0.
type priorities map[string]int

// set updates the priority of a service, nil if it is gone, and reports whether it has changed.
func (all priorities) set(name string, svc *v1.Service) bool {
	was := all[name]
	delete(all, name)
	if svc != nil && svc.Spec.Priority != 0 {
		all[name] = svc.Spec.Priority
	}
	return all[name] != was
}

func (all priorities) of(t *v1.Task) int {
	if t.Spec.Job != "" {
		return t.Spec.Priority
	}
	return all[t.Spec.Service]
}

// lowestPriority returns that of all tasks that have a node.
func (r *round) lowestPriority() int {
	if r.lowest == nil {
		r.lowest = new(math.MaxInt)
		for _, a := range r.cluster.assigned {
			*r.lowest = min(*r.lowest, r.cluster.priorities.of(a.task))
		}
	}
	return *r.lowest
}
