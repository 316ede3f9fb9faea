package scheduler

import (
	"iter"
	"maps"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// nodeInfo is a node with its active tasks.
type nodeInfo struct {
	name                 string
	node                 *v1.Node // nil: the node is gone, and its tasks are not yet
	release              string   // of node
	used                 v1.ResourceList
	tasks                int
	addressed, addresses int // tasks that need an address, and how many there are for them
	volumes              volumes
	services             map[string][]*v1.Task // by service, sorted by name
	ports                *ports                // that tasks claim on their node
	placements           placements
	awaitedJobs          awaitedJobs
	spreadRank           int      // see rankSpread
	leaving              *v1.Task // a task that is treated as gone
}

func byName(t *v1.Task, name string) int { return strings.Compare(t.Metadata.Name, name) }

func (p *nodeInfo) add(t *v1.Task) {
	p.used = p.used.Plus(t.Spec.Resources.Reservations)
	if p.tasks++; needsAddress(t) {
		p.addressed++
	}
	all := p.services[t.Spec.Service]
	i, _ := slices.BinarySearchFunc(all, t.Metadata.Name, byName)
	p.services[t.Spec.Service] = slices.Insert(all, i, t)
}

func (p *nodeInfo) remove(t *v1.Task) {
	p.used = p.used.Minus(t.Spec.Resources.Reservations)
	if p.tasks--; needsAddress(t) {
		p.addressed--
	}
	all := p.services[t.Spec.Service]
	i, _ := slices.BinarySearchFunc(all, t.Metadata.Name, byName)
	if all = slices.Delete(all, i, i+1); len(all) == 0 {
		delete(p.services, t.Spec.Service)
	} else {
		p.services[t.Spec.Service] = all
	}
}

// allTasks returns the tasks of the node in no particular order.
func (p *nodeInfo) allTasks() iter.Seq[*v1.Task] {
	return func(yield func(*v1.Task) bool) {
		for _, tasks := range p.services {
			for _, t := range tasks {
				if !yield(t) {
					return
				}
			}
		}
	}
}

// free returns the unreserved resources. It is negative if more is reserved than there is.
func (p *nodeInfo) free() v1.ResourceList { return p.node.Status.Capacity.Minus(p.used) }

// predecessor returns the task on the node that runs until t is healthy, or nil. A task that is being stopped does not count.
func (p *nodeInfo) predecessor(t *v1.Task) *v1.Task {
	if t.Spec.Job != "" {
		return p.lender(t)
	}
	for _, old := range p.services[t.Spec.Service] {
		if v1.SameSlot(old, t) && old.Metadata.Deleted.IsZero() {
			return old
		}
	}
	return nil
}

// Cache remembers what is on each node, so that a run only has to look at changes. It follows from the snapshot. The zero value is
// empty.
type Cache struct {
	cursor      control.Cursor
	nodes       map[string]*nodeInfo  // by node
	assigned    map[string]assignment // by task
	ports       *ports
	placements  placements
	awaitedJobs awaitedJobs
	priorities  priorities
	failed      map[string]*v1.Task // tasks of services that their nodes have given up, by name
	// awaitsReadiness is set if a task can displace another one as soon as a third is ready.
	awaitsReadiness bool
	// written are tasks that the last run has changed, whose commit may have failed, or has left to the next one.
	written []string
	// settled is set if the last run had nothing left to do, and no node has changed since.
	settled bool
	// revisit is set if a task was passed over for a reason whose end may not trigger a run.
	revisit bool
	// departing are the assigned tasks that write storage and are on their way out. It is nil until a run needs it.
	departing map[string][]*v1.Task
	// volumes are those of the snapshot, with the nodes that this run has chosen.
	volumes volumes
}

// assignment is the node for which a task is counted.
type assignment struct {
	task  *v1.Task
	place *nodeInfo
}

// update applies the changes since the last run. It returns the names of the changed tasks; all is true if any task may have changed.
func (s *Cache) update(tx *control.Tx) (changed []string, all bool) {
	tasks, known := control.ChangedSince[v1.Task](tx, s.cursor)
	services, knownToo := control.ChangedSince[v1.Service](tx, s.cursor)
	jobs, jobsKnown := control.ChangedSince[v1.Job](tx, s.cursor)
	if s.cursor = tx.Cursor(); !known || !knownToo || !jobsKnown {
		s.nodes, s.assigned, s.ports, s.placements = map[string]*nodeInfo{}, map[string]assignment{}, newPorts(), placements{}
		s.awaitedJobs, s.priorities, s.failed = awaitedJobs{}, priorities{}, map[string]*v1.Task{}
		for _, svc := range control.List[v1.Service](tx) {
			s.awaitedJobs.set(svc.Metadata.Name, svc)
			s.priorities.set(svc.Metadata.Name, svc)
			s.ports.set(svc.Metadata.Name, svc)
			s.placements.set(svc.Metadata.Name, svc)
		}
		for _, j := range control.List[v1.Job](tx) {
			s.placements.setJob(j.Metadata.Name, j)
		}
		for _, t := range control.List[v1.Task](tx) {
			s.count(t)
		}
		return nil, true
	}
	for _, name := range services {
		svc, _ := control.Get[v1.Service](tx, name)
		s.settled = !s.awaitedJobs.set(name, svc) && s.settled
		s.settled = !s.priorities.set(name, svc) && s.settled
		s.settled = !s.ports.set(name, svc) && s.settled
		s.settled = !s.placements.set(name, svc) && s.settled
	}
	for _, name := range jobs {
		j, _ := control.Get[v1.Job](tx, name)
		s.settled = !s.placements.setJob(name, j) && s.settled
	}
	changed = append(tasks, s.written...)
	slices.Sort(changed)
	changed = slices.Compact(changed)
	for _, name := range changed {
		s.uncount(name)
		if t, ok := control.Get[v1.Task](tx, name); ok {
			s.count(t)
		}
	}
	return changed, false
}

// count adds a task to its node.
func (s *Cache) count(t *v1.Task) {
	if t.Spec.Node != "" && !t.Status.Phase.Terminal() {
		s.place(t, s.node(t.Spec.Node))
	}
	if t.Spec.Job == "" && (t.Status.Phase == v1.TaskFailed || t.Status.Phase == v1.TaskRejected) {
		s.failed[t.Metadata.Name] = t
	}
}

func (s *Cache) place(t *v1.Task, p *nodeInfo) {
	p.add(t)
	s.assigned[t.Metadata.Name], s.settled = assignment{t, p}, false
}

func (s *Cache) uncount(task string) {
	delete(s.failed, task)
	if old, ok := s.assigned[task]; ok {
		old.place.remove(old.task)
		delete(s.assigned, task)
		s.settled = false
	}
}

func (s *Cache) node(node string) *nodeInfo {
	if s.nodes[node] == nil {
		s.nodes[node] = &nodeInfo{name: node, services: map[string][]*v1.Task{}, ports: s.ports, placements: s.placements}
	}
	return s.nodes[node]
}

// list returns the existing nodes, sorted by name.
func (s *Cache) list(tx *control.Tx) (out []*nodeInfo) {
	there := map[string]bool{}
	for _, n := range control.List[v1.Node](tx) {
		p := s.node(n.Metadata.Name)
		if there[p.name] = true; p.node != n {
			s.settled, p.node, p.release, p.addresses = false, n, v1.EffectiveRelease(n), addressesIn(n.Status.Subnet)
		}
		p.volumes = s.volumes
		p.awaitedJobs = s.awaitedJobs
		out = append(out, p)
	}
	maps.DeleteFunc(s.nodes, func(name string, p *nodeInfo) bool {
		if !there[name] && p.node != nil {
			p.node, s.settled = nil, false
		}
		return p.node == nil && p.tasks == 0
	})
	return out
}
