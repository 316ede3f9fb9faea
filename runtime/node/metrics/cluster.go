package metrics

import (
	"iter"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/internal/metric"
	"warren.io/warren/runtime/policy/health"
)

// each returns the objects of a kind.
func each[R any, P meta.Ptr[R]](s *control.Snapshot) iter.Seq[P] {
	return func(yield func(P) bool) {
		s.Each(meta.KindOf[R, P](), func(o meta.Object) bool { return yield(o.(P)) })
	}
}

var (
	queueItems  = metric.Desc("warren_queue_items", "Work items of an engine that are due, and that wait for their time (later).", "engine", "state")
	queueOldest = metric.Desc("warren_queue_oldest_seconds", "How long the oldest due item has waited.", "engine")
	nodesDesc   = metric.Desc("warren_nodes", "Nodes of the cluster; counted by the leader.", "ready")
	tasksDesc   = metric.Desc("warren_tasks", "Tasks of the cluster; counted by the leader.", "phase", "ready")
	servedDesc  = metric.Desc("warren_services", "Services of the cluster; counted by the leader.", "available")
	movingDesc  = metric.Desc("warren_rebalance_moving_tasks", "Tasks that are moving to a node with fewer tasks; counted by the leader.")
	unmovedDesc = metric.Desc("warren_rebalance_failed_moves", "Moves of the current templates that have failed, unless a later one to that node has not.")
	sourcesDesc = metric.Desc("warren_gitsources", "Git repositories that the cluster follows; counted by the leader.", "applied")
)

// engines collects the queues of the running engines and, from what the leader's engine sees, the state of the cluster. A scrape reads memory only.
type engines struct {
	mu      sync.Mutex
	running map[string]*control.Engine
	// hasQuorum is nil until this node has been the leader.
	hasQuorum func() bool
}

// AddLeader is like Add, and also collects the state of the cluster while the managers have a quorum.
func (e *engines) AddLeader(engine *control.Engine, hasQuorum func() bool) (remove func()) {
	e.mu.Lock()
	e.hasQuorum = hasQuorum
	e.mu.Unlock()
	return e.Add(engine)
}

// Add collects an engine until remove is called.
func (e *engines) Add(engine *control.Engine) (remove func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	meta.SetEntry(&e.running, engine.Name, engine)
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.running[engine.Name] == engine {
			delete(e.running, engine.Name)
		}
	}
}

// Describe implements prometheus.Collector.
func (e *engines) Describe(out chan<- *prometheus.Desc) {
	own := []*prometheus.Desc{queueItems, queueOldest, nodesDesc, tasksDesc, servedDesc, movingDesc, unmovedDesc, sourcesDesc,
		ingressesDesc, floatingReady, floatingStandby, jobsDesc, jobFailed, healthDesc, standbyAge, failoverReady,
		backupRestorable, backupNewest, backupStored, upgradeNodes, shortageDesc}
	for _, d := range slices.Concat(own, sourceDescs, cronJobDescs) {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (e *engines) Collect(out chan<- prometheus.Metric) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, name := range meta.SortedKeys(e.running) {
		b := e.running[name].Backlog(time.Now())
		out <- metric.Gauge(queueItems, float64(b.Due), name, "due")
		out <- metric.Gauge(queueItems, float64(b.Later), name, "later")
		out <- metric.Gauge(queueOldest, b.Oldest.Seconds(), name)
	}
	if e.hasQuorum == nil || !e.hasQuorum() {
		return
	}
	if leader := e.running["leader"]; leader != nil && leader.Latest() != nil {
		collectCluster(leader.Latest(), out)
		collectHealth(health.Input{Snapshot: leader.Latest(), Now: time.Now()}, out)
		collectStandbys(health.Input{Snapshot: leader.Latest(), Now: time.Now()}, out)
		collectShortages(leader.Latest(), out)
		collectSources(leader.Latest(), out)
		collectIngresses(leader.Latest(), out)
		collectUpgrade(leader.Latest(), out)
		collectJobs(leader.Latest(), out)
		collectCronJobs(leader.Latest(), out)
		collectFloating(leader.Latest(), out)
		collectBackups(health.Input{Snapshot: leader.Latest(), Now: time.Now()}, out)
		collectCertificates(leader.Latest(), out)
	}
}

// collectCluster counts nodes, services and tasks. What people watch for is reported as 0, too.
func collectCluster(s *control.Snapshot, out chan<- prometheus.Metric) {
	nodes, services, sources := map[bool]int{}, map[bool]int{}, map[bool]int{}
	type state struct {
		phase v1.TaskPhase
		ready bool
	}
	tasks := map[state]int{{v1.TaskRunning, true}: 0, {v1.TaskRunning, false}: 0, {v1.TaskPending, false}: 0, {v1.TaskFailed, false}: 0}
	moving, failed := 0, 0
	s.All(func(o meta.Object) {
		switch o := o.(type) {
		case *v1.Node:
			nodes[o.Status.Conditions.Find(v1.ConditionReady).Status == meta.True]++
		case *v1.Service:
			services[o.Status.Conditions.Find(v1.ConditionAvailable).Status == meta.True]++
			if task, _ := v1.MovingTask(o); task != "" {
				moving++
			}
			for _, f := range v1.FailedMoves(o) {
				failed += f.Attempts
			}
		case *v1.GitSource:
			sources[o.Status.Conditions.Find(v1.ConditionApplied).Status == meta.True]++
		case *v1.Task:
			if o.Status.Phase == "" {
				tasks[state{v1.TaskPending, false}]++
			} else {
				tasks[state{o.Status.Phase, o.Status.Ready}]++
			}
		}
	})
	for _, yes := range []bool{true, false} {
		out <- metric.Gauge(nodesDesc, float64(nodes[yes]), strconv.FormatBool(yes))
		out <- metric.Gauge(servedDesc, float64(services[yes]), strconv.FormatBool(yes))
		out <- metric.Gauge(sourcesDesc, float64(sources[yes]), strconv.FormatBool(yes))
	}
	out <- metric.Gauge(movingDesc, float64(moving))
	out <- metric.Gauge(unmovedDesc, float64(failed))
	for t, n := range tasks {
		out <- metric.Gauge(tasksDesc, float64(n), string(t.phase), strconv.FormatBool(t.ready))
	}
}
