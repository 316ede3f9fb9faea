package scheduler

import (
	"math"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/standin"
	"warren.io/warren/runtime/control"
)

// round is one run of the scheduler, with what it works out on demand and then forgets.
type round struct {
	*Cache
	tx           *control.Tx
	places       []*nodeInfo
	standings    map[string]*standing // by service
	tenants      map[*nodeInfo]*tenants
	lowest       *int            // see lowestPriority
	marked       map[string]bool // the tasks that this run has displaced
	held         []assignment    // see hold
	managersKnow *bool           // see mayDisplace
}

func (s *Cache) newRound(tx *control.Tx, places []*nodeInfo) *round {
	return &round{Cache: s, tx: tx, places: places,
		standings: map[string]*standing{}, tenants: map[*nodeInfo]*tenants{}, marked: map[string]bool{}}
}

// standing counts the slots of a service or job that have a task on a node.
type standing struct {
	placed int // including those that have been given room in this run
	steady int // those that were there before, on a node that is ready and not drained
	ready  int // of the steady ones
	needed bool
}

func (r *round) standingOf(service string) *standing {
	if st := r.standings[service]; st != nil {
		return st
	}
	st := &standing{needed: len(control.Where[v1.Service](r.tx, v1.BySource, serviceKey(service))) > 0}
	r.standings[service] = st
	type place struct {
		number int
		node   string
	}
	slots := map[place]standing{}
	for _, p := range r.places {
		for _, t := range p.services[service] {
			isNew := t.Spec.Node != p.name
			if r.leaves(t) || !isNew && standin.Needed(t, p.node) {
				continue
			}
			key := place{t.Spec.Slot, t.Spec.OnlyNode}
			one := slots[key]
			if !isNew && isReady(t, p) && p.node.Spec.Drain == "" {
				one.steady = 1
				one.ready = max(one.ready, oneIf(t.Status.Ready))
			}
			slots[key] = one
		}
	}
	for _, one := range slots {
		st.placed++
		st.steady += one.steady
		st.ready += one.ready
	}
	return st
}

func serviceKey(name string) string { return meta.Key{Kind: v1.ServiceKind.Name, Name: name}.String() }

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

// leaves reports whether the room of a task comes free without anything else being done.
func (r *round) leaves(t *v1.Task) bool { return r.marked[t.Metadata.Name] || departs(r.tx, t) }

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
		for _, a := range r.assigned {
			*r.lowest = min(*r.lowest, r.priorities.of(a.task))
		}
	}
	return *r.lowest
}

// ownerOf returns the service of a task, or nil if that is gone or the task belongs to a job.
func (r *round) ownerOf(t *v1.Task) *v1.Service {
	if svc, ok := control.Get[v1.Service](r.tx, t.Spec.Service); ok && svc.Metadata.UID == t.Metadata.Owner.UID {
		return svc
	}
	return nil
}

// isFirst reports whether a task would be the only one of its service that can run.
func (r *round) isFirst(t *v1.Task) bool {
	return r.ownerOf(t) != nil && r.standingOf(t.Spec.Service).placed == 0
}

// served records that a task has been given room.
func (r *round) served(t *v1.Task) {
	if st := r.standings[t.Spec.Service]; st != nil {
		st.placed++
	}
}

// hold keeps room on a node from the tasks that rank below t. Nothing is stored: each run holds it again.
func (r *round) hold(t *v1.Task, p *nodeInfo) {
	p.add(t)
	r.served(t)
	r.held = append(r.held, assignment{t, p})
	r.settled = false
}

// release ends all holds.
func (r *round) release() {
	for _, a := range r.held {
		a.place.remove(a.task)
	}
}
