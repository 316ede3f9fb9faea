package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/placement"
	"warren.io/warren/runtime/control"
)

// Limits of moves that fail.
const (
	retryFactor    = 12 // times spec.rebalanceAfter until a node is tried again
	maxAttempts    = 3  // on one node
	maxFailedNodes = 10 // with so many, the nodes are not the cause, and no further one is tried
)

// maxNewMoves limits the moves that begin together, so that each has its event.
const maxNewMoves = 10

// planning is a look at all services.
type planning struct {
	*balancing
	nodes  map[string]*nodeInfo
	open   []*nodeInfo     // may get tasks; those with the fewest first
	busy   map[string]bool // nodes that take part in a move
	groups map[string]map[string][]string
	begun  int
}

// move is a task with a better node.
type move struct {
	task     *v1.Task
	from, to *nodeInfo
}

// plan begins moves: one for each service at most, and one for each node. Each move spreads its service more evenly, or leaves that as
// it is and spreads all tasks more evenly, so moves come to an end.
func (r *balancing) plan(moving []*v1.Service) {
	services := slices.DeleteFunc(control.List[v1.Service](r.tx), r.skips)
	if len(services) == 0 {
		return
	}
	p := planning{balancing: r, nodes: map[string]*nodeInfo{}, busy: map[string]bool{}, groups: map[string]map[string][]string{}}
	cluster := loadCluster(r.tx, control.List[v1.Node](r.tx))
	for _, n := range cluster.nodes {
		if p.nodes[n.name] = n; whyClosed(n.node) == "" {
			p.open = append(p.open, n)
		}
	}
	slices.SortStableFunc(p.open, func(a, b *nodeInfo) int { return a.tasks - b.tasks })
	for _, svc := range moving {
		name, to := v1.MovingTask(svc)
		if t, ok := control.Get[v1.Task](r.tx, name); ok {
			p.busy[t.Spec.Node] = true
		}
		p.busy[to] = true
	}
	var even []*spreading
	for _, svc := range services {
		if x := p.spreadingOf(svc); x != nil && !p.improve(x, true) && x.stays == "" {
			even = append(even, x)
		}
	}
	for _, x := range even {
		p.improve(x, false)
	}
}

// skips reports whether no move of a service could begin. The end of an update triggers another plan.
func (r *balancing) skips(svc *v1.Service) bool {
	if task, _ := v1.MovingTask(svc); task != "" || svc.Spec.Mode != v1.Replicated {
		return true
	}
	return isUpdating(svc) && !r.tx.Explaining()
}

// spreading is where the tasks of a service are.
type spreading struct {
	svc   *v1.Service
	tasks []*v1.Task
	stays string // why they are never moved
	// groups are the groups of each node by placement.spread, and last the node itself. count has the tasks in each.
	groups  map[string][]string
	count   map[string]int
	crowded bool        // a group has several tasks
	sources []*nodeInfo // the fullest node of each group, the fullest first
}

// spreadingOf returns nil for a service that is of no interest.
func (p *planning) spreadingOf(svc *v1.Service) *spreading {
	x := &spreading{svc: svc, tasks: control.Where[v1.Task](p.tx, v1.ByService, svc.Metadata.Name), groups: p.groupsOf(svc), count: map[string]int{}}
	if !p.on {
		x.stays = "spec.rebalance of the cluster is off"
	}
	if len(x.tasks) > 0 {
		x.stays = cmp.Or(placement.WhyStays(p.tx, svc, x.tasks[0]), x.stays)
	}
	if x.stays != "" && !p.tx.Explaining() {
		return nil
	}
	for _, t := range x.tasks {
		n := p.nodes[t.Spec.Node]
		if n == nil || !t.Metadata.Deleted.IsZero() {
			continue
		}
		for _, group := range x.groups[n.name] {
			x.count[group]++
			x.crowded = x.crowded || x.count[group] > 1
		}
		if mayLeave(n.node) && x.count[n.name] == 1 {
			x.sources = append(x.sources, n)
		}
	}
	slices.SortFunc(x.sources, func(a, b *nodeInfo) int { return cmp.Or(x.compare(b, a), b.tasks-a.tasks, cmp.Compare(a.name, b.name)) })
	seen := map[string]bool{}
	x.sources = slices.DeleteFunc(x.sources, func(n *nodeInfo) bool {
		group := ""
		if all := x.groups[n.name]; len(all) > 1 {
			group = all[len(all)-2]
		}
		again := seen[group]
		seen[group] = true
		return again
	})
	return x
}

// groupsOf returns the groups of each node for a service. Many services have the same.
func (p *planning) groupsOf(svc *v1.Service) map[string][]string {
	labels := svc.Spec.Placement.Spread
	key := strings.Join(labels, " ")
	if p.groups[key] == nil {
		p.groups[key] = map[string][]string{}
		for name, n := range p.nodes {
			var groups []string
			group := ""
			for _, label := range labels {
				value, _ := v1.NodeAttribute(n.node, label)
				group += value + "\n"
				groups = append(groups, group)
			}
			p.groups[key][name] = append(groups, name)
		}
	}
	return p.groups[key]
}

// compare orders nodes by the tasks of the service in their groups, as the scheduler does.
func (x *spreading) compare(a, b *nodeInfo) int {
	return slices.CompareFunc(x.groups[a.name], x.groups[b.name], func(a, b string) int { return x.count[a] - x.count[b] })
}

// gain is positive if the service is spread more evenly after a move, and negative if less.
func (x *spreading) gain(from, to *nodeInfo) int {
	for i, source := range x.groups[from.name] {
		if target := x.groups[to.name][i]; source != target && x.count[source]-1 != x.count[target] {
			return x.count[source] - 1 - x.count[target]
		}
	}
	return 0
}

// relieves reports whether a node has so many more tasks than another one that a move is worth it.
func relieves(from, to *nodeInfo) bool { return from.tasks-to.tasks >= 2 && 5*to.tasks < 4*from.tasks }

// improve begins the best move of a service, for its own sake or for that of the nodes. It reports whether there is one, even if that
// has to wait.
func (p *planning) improve(x *spreading, own bool) bool {
	var best move
	for _, to := range p.open {
		if own && !x.crowded || !own && !slices.ContainsFunc(x.sources, func(from *nodeInfo) bool { return relieves(from, to) }) {
			break
		}
		if best.to != nil && !p.prefers(x, to, best.to) {
			continue
		}
		for _, from := range x.sources {
			if gain := x.gain(from, to); own && gain <= 0 || !own && (gain != 0 || !relieves(from, to)) {
				continue
			}
			if t := x.taskFor(from, to); t != nil && p.accepts(x, t, to) {
				best = move{t, from, to}
				break
			}
		}
		if best.to == to && p.isIdeal(x, to) {
			break
		}
	}
	if best.to != nil {
		p.begin(x, best)
	}
	return best.to != nil
}

// prefers reports whether a is a better destination than b. A better one is waited for, or tasks would move twice.
func (p *planning) prefers(x *spreading, a, b *nodeInfo) bool {
	switch d := x.compare(a, b); {
	case d != 0:
		return d < 0
	case p.busy[a.name] != p.busy[b.name]:
		return p.busy[b.name]
	}
	return a.tasks == b.tasks && p.untilStable(a) < p.untilStable(b)
}

// isIdeal reports whether no destination is preferred to n.
func (p *planning) isIdeal(x *spreading, n *nodeInfo) bool {
	hasTasks := func(group string) bool { return x.count[group] > 0 }
	return !slices.ContainsFunc(x.groups[n.name], hasTasks) && !p.busy[n.name] && p.untilStable(n) == 0
}

// taskFor returns the task to move between two nodes, or nil. None goes back to where it came from, and one that has never moved goes
// first.
func (x *spreading) taskFor(from, to *nodeInfo) (best *v1.Task) {
	for _, t := range from.services[x.svc.Metadata.Name] {
		switch came := t.Metadata.Annotations[v1.AnnotationMovedFrom]; {
		case came == "":
			return t
		case came != to.name:
			best = t
		}
	}
	return best
}

// successorOf returns a task like the one that the reconciler would create.
func successorOf(svc *v1.Service, t *v1.Task) *v1.Task {
	next := meta.New[v1.Task]("successor")
	next.Metadata.Owner, next.Spec = t.Metadata.Owner, t.Spec
	next.Spec.Node, next.Spec.Earlier, next.Spec.Platforms = "", nil, svc.Status.Image.Platforms
	return next
}

// untilStable returns how long a node still has to be ready.
func (p *planning) untilStable(n *nodeInfo) time.Duration {
	up := p.memory.nodes[n.name]
	return max(up.wait(p.after)-max(p.tx.Now().Sub(up.since), 0), 0)
}

// accepts reports whether a node is a destination for a task. For one that stays anyway, it only decides whether that needs explaining.
func (p *planning) accepts(x *spreading, t *v1.Task, to *nodeInfo) bool {
	if x.stays != "" {
		return meetsConstraints(t, to)
	}
	return isFeasible(successorOf(x.svc, t), to) && !p.avoids(x, to)
}

// avoids reports whether a node is no destination for a service, since it flaps or moves have failed. Such a node is not waited for.
func (p *planning) avoids(x *spreading, to *nodeInfo) bool {
	if wait := p.untilStable(to); wait > 0 && p.memory.nodes[to.name].flaps() {
		p.tx.RequeueAfter(wait)
		p.tx.Explain(x.svc, "node %s was lost %d times lately; tasks move there if it stays ready for another %s", to.name,
			p.memory.nodes[to.name].outages, wait.Round(time.Second))
		return true
	}
	failed := v1.FailedMoves(x.svc)
	i := slices.IndexFunc(failed, func(f v1.FailedMove) bool { return f.Node == to.name })
	if i < 0 {
		return len(failed) >= maxFailedNodes
	}
	f := failed[i]
	if f.Attempts >= maxAttempts {
		p.tx.Explain(x.svc, "no task moves to node %s until the service is updated or restarted: %d moves have failed; the last successor %s", f.Node, f.Attempts, f.Message)
		return true
	}
	wait := retryFactor*p.after - p.memory.lasted(mark{service: x.svc.Metadata.Name, node: f.Node, attempts: f.Attempts}, p.tx.Now())
	if wait > 0 {
		p.tx.RequeueAfter(wait)
		p.tx.Explain(x.svc, "a move to node %s is tried again in %s; the last successor %s", f.Node, wait.Round(time.Second), f.Message)
	}
	return wait > 0
}

// begin begins a move, unless it has to wait.
func (p *planning) begin(x *spreading, m move) {
	if x.stays != "" {
		p.tx.Explain(x.svc, "its tasks are spread unevenly, and stay where they are: %s", x.stays)
		return
	}
	what := fmt.Sprintf("%s moves from node %s to node %s, so that the tasks are spread evenly", m.task.Metadata.Name, m.from.name, m.to.name)
	if wait := p.untilStable(m.to); wait > 0 {
		p.tx.RequeueAfter(wait)
		p.tx.Explain(x.svc, "%s, if %s stays ready for another %s (rebalanceAfter)", what, m.to.name, wait.Round(time.Second))
		return
	}
	why := cmp.Or(placement.WhyStays(p.tx, x.svc, m.task), p.whyRestless(x.svc, x.tasks))
	if why == "" && (p.busy[m.from.name] || p.busy[m.to.name] || p.begun == maxNewMoves || p.tx.Room() == 0) {
		why = "other moves go first"
	}
	if why != "" {
		p.memory.waiting = true
		p.tx.Explain(x.svc, "%s, but not now: %s", what, why)
		return
	}
	p.busy[m.from.name], p.busy[m.to.name] = true, true
	p.begun++
	p.tx.Explain(x.svc, "%s", what)
	p.tx.Event(x.svc, "Rebalancing", "%s", what)
	p.record(x.svc, v1.Rebalance{Task: m.task.Metadata.Name, To: m.to.name, Failed: v1.FailedMoves(x.svc)})
}
