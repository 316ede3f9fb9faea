// Package checkpoints keeps a task from starting on a volume until the node has taken or restored the snapshot that
// runtime/policy/checkpoint asks for.
//
// The controller of tasks consults the Gate, which queues work. Controller does that work, and Reports tells the
// cluster. Work begins only after a commit, so Controller writes nothing: it has to go on without a majority, too.
package checkpoints

import (
	"context"
	"fmt"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/checkpoint"
)

// The names of the controllers.
const (
	Name        = "agent/checkpoints"
	ReportsName = "agent/checkpoint-reports"
)

// Controller works on all volumes of a node at once.
type Controller struct {
	Node string
	// Disk may be nil. No task waits then.
	Disk checkpoint.Disk
	// Wake has a controller run, and Tasks is the name of the one that consults the Gate.
	Wake  func(controller string)
	Tasks string

	queue  []*work // in the order in which the node has seen its causes
	serial int
	starts map[startKey]*start
	uses   map[string][]checkpoint.Use // by volume, as they were last queued
	news   map[string]*news            // by volume
}

// work is one call of package checkpoint. Work on the same volume never overlaps.
type work struct {
	key     string
	volumes []string
	run     func(context.Context) (checkpoint.Outcome, error)
	// ended gets the outcome. It may be nil.
	ended  func(checkpoint.Outcome)
	queued time.Time
	isDone bool
	// problem is why the last attempt has failed, or "".
	problem string
}

func (c *Controller) enqueue(now time.Time, volumes []string, run func(context.Context) (checkpoint.Outcome, error)) *work {
	c.serial++
	w := &work{key: fmt.Sprint("checkpoint ", c.serial), volumes: volumes, run: run, queued: now}
	c.queue = append(c.queue, w)
	c.Wake(Name)
	return w
}

// cancel takes work off the queue. It may be nil.
func (c *Controller) cancel(w *work) {
	if w != nil && !w.isDone {
		c.queue = slices.DeleteFunc(c.queue, func(other *work) bool { return other == w })
		c.Wake(Name)
	}
}

// Contract implements control.Controller.
func (*Controller) Contract() control.Contract {
	return control.Contract{Name: Name, Runs: control.OnEveryNode, Reads: []control.Input{{Kind: v1.ClusterKind.Name}}}
}

// Reconcile implements control.Controller.
func (c *Controller) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	var busy []string
	for _, w := range c.queue {
		if !slices.ContainsFunc(w.volumes, func(id string) bool { return slices.Contains(busy, id) }) {
			c.advance(tx, w)
		}
		if !w.isDone {
			busy = append(busy, w.volumes...)
		}
	}
	c.queue = slices.DeleteFunc(c.queue, func(w *work) bool { return w.isDone })
	return tx.Result(), nil
}

func (c *Controller) advance(tx *control.Tx, w *work) {
	switch p := (control.Work[checkpoint.Outcome]{Key: w.key, Run: w.run}).Want(tx); {
	case p.Done():
		if w.isDone = true; w.ended != nil {
			w.ended(p.Value)
		}
		c.Wake(ReportsName)
	case p.Err != nil && p.Err.Error() != w.problem:
		w.problem = p.Err.Error()
		c.Wake(c.Tasks)
	}
}
