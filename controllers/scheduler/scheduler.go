// Package scheduler assigns each task to a node, or records why no node fits.
//
// It is built like kube-scheduler, with a Task for a Pod. The reconciler and the job controller create tasks
// without spec.node. A run of the scheduler, a round, first updates its cache of what is on each node (cache.go).
// Then it takes the pending tasks through these steps, one task after the other (scheduleOne in round.go):
//
//  1. Queue: by priority, then the service with the fewest tasks first (queue.go, backlog.go). Room is also kept
//     for replacements that the reconciler has yet to create (vacancies.go).
//  2. Filter: find nodes on which the task can run (filters.go), until the best one is among them (search.go).
//  3. Preempt, if there is none: mark tasks of a lower priority, which their own controllers then stop (preemption.go).
//     A service with no placed task may also displace spare replicas of its own priority (victims.go).
//     If that would not help either, status.pending says what the nodes lack (reasons.go). There is no backoff: the
//     task is tried again when nodes, tasks, volumes or the rules of services change.
//  4. Score: choose the best node. Scores are not added up; the first that differs decides (scores.go).
//  5. Permit: wait while another task still has the data or the LAN address of this one (permit.go).
//  6. Bind: set spec.node, and give the task's new volumes the same node. The node's agent then starts the task.
//
// Three things differ from Kubernetes. A round is one transaction, which binds many tasks or none. The node that is
// nominated for a waiting task is not stored: each round finds it again. And a task that replaces another one, its
// predecessor, may be bound to a node that has room only when that one has stopped.
//
// Tasks run where their volumes are. Package internal/volumes moves these, in the same transaction and before any
// task is scheduled. The Balancer is a controller of its own, like the descheduler, and uses the same filters.
package scheduler

import (
	"context"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/bounds"
	"warren.io/warren/controllers/scheduler/internal/volumes"
	"warren.io/warren/runtime/control"
)

// Controller works on all pending tasks at once, since the assignment of one affects the others.
type Controller struct {
	Cache *Cache // nil: each run starts from scratch
}

// Cache is what a run leaves to the next one, so that this only has to look at changes. It follows from the
// snapshot. The zero value is empty.
type Cache struct {
	cluster clusterInfo
	queue   queue
}

// Contract implements control.Controller.
func (c Controller) Contract() control.Contract {
	return control.Contract{
		Name: "scheduler", Runs: control.OnLeader,
		Reads: bounds.Reads([]control.Input{
			runIf(c.taskChanged),
			{Kind: "Node", Same: control.Same(offersSame)},
			runIf(serviceChanged),
			runIf(jobChanged),
			{Kind: "Volume", Same: control.Same(volumes.Same)},
			runIf(moveRequested),
			runIf(bindingChanged),
			{Kind: "Cluster", Items: control.NoItems},
			{Kind: "Project"},
		}),
		Writes: []string{"Task.spec.node", "Task.status.{pending,displacedBy}", "Volume.status.node",
			"Volume.status.move.{turn,to,phase,leftovers}",
			"Volume.status.standby.{node,former,turn,maxLoss,obstacle,silentSince,images,left,failover}"},
		Finalizer: []string{"Task"}, // that of the agent; see bind
	}
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	var cache Cache
	if c.Cache != nil {
		cache, *c.Cache = *c.Cache, Cache{} // if this run does not finish, the next one starts from scratch
	}
	cluster, queue := &cache.cluster, &cache.queue

	nodes := control.List[v1.Node](tx)
	changed := cluster.update(tx, nodes)
	volumesChanged := cluster.volumes.Update(tx, nodes)
	victimsChanged := changed.status && queue.hasPreemptor
	if changed.fit || volumesChanged || victimsChanged {
		queue.activateAll()
	}
	queue.activate(changed.tasks...)

	cluster.volumes.Place(tx, nodes, cluster.filterStandby)
	newRound(tx, cluster, queue).run(changed)

	if c.Cache != nil {
		*c.Cache = cache
	}
	return tx.Result(), nil
}
