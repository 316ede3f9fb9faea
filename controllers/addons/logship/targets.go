// Package logship has the nodes send their logs to LogTargets.
package logship

import (
	"context"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// This file gives each node a LogShipper for each LogTarget, and sums up their reports.

// Targets works on one LogTarget at a time.
type Targets struct {
	// Seal and Intact are those of the controller secrets.
	Seal   func(key string, plain, about []byte) (string, error)
	Intact func(sealed string, about []byte) bool
}

// Contract implements control.Controller.
func (Targets) Contract() control.Contract {
	return control.Contract{
		Name: "logtargets", Kind: "LogTarget", Runs: control.OnLeader,
		Reads: health.Reads([]control.Input{
			{Kind: "LogTarget"}, {Kind: "LogShipper", Items: trigger.All}, {Kind: "Node", Items: trigger.All}, {Kind: "Secret", Items: trigger.All},
		}),
		Writes: []string{"LogShipper", "LogShipper.spec", "LogShipper.status.state", "LogTarget.status"},
	}
}

// Reconcile implements control.Controller. The shippers of a deleted target are collected with their owner.
func (c Targets) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	target, exists := control.Get[v1.LogTarget](tx, name)
	if !exists {
		return control.Result{}, nil
	}
	accepted := meta.Condition{Status: meta.True, Reason: "Accepted", Message: "the settings are complete"}
	room := tx.Room()
	if err := c.writeShippers(tx, target); err != nil {
		accepted = meta.Condition{Status: meta.False, Reason: "InvalidCredentials", Message: err.Error()}
	}
	if tx.Room() == room { // otherwise the writes trigger a run that sees them
		summarize(tx, target, accepted)
	}
	return control.Result{}, nil
}

// summarize stores the assessment, for tables and for programs.
func summarize(tx *control.Tx, target *v1.LogTarget, accepted meta.Condition) {
	in := health.InputOf(tx)
	accepted.Type = v1.ConditionLogTargetAccepted
	next := meta.CloneOf(target)
	next.Status = v1.LogTargetStatus{
		Nodes: len(health.NodesWithLogs(in)), ObservedGeneration: target.Metadata.Generation,
		Conditions: target.Status.Conditions.With(accepted, tx.Now()),
	}
	status := &next.Status
	ready := meta.Condition{Status: meta.True, Reason: health.ReasonShipping, Message: "all nodes send their logs"}
	if a := health.Assess(in, next); a.Health != health.Healthy {
		ready = meta.Condition{Status: meta.False, Reason: a.Reason, Message: a.Message}
	}
	ready.Type = v1.ConditionReady
	status.Conditions = status.Conditions.With(ready, tx.Now())
	shippers := health.LogShippersOf(in, target)
	for _, s := range shippers {
		add(&status.Lines, s.Status.Lines)
		if health.IsShipping(in, s) {
			status.Shipping++
		}
	}
	control.Modify(tx, target, func(t *v1.LogTarget) { t.Status = *status })
	for _, s := range shippers {
		if state := health.ShippingState(in, s); state != s.Status.State && tx.Room() > 0 {
			control.Modify(tx, s, func(s *v1.LogShipper) { s.Status.State = state })
		}
	}
}

func add(sum *v1.LogCounts, c v1.LogCounts) {
	sum.Sent += c.Sent
	sum.Waiting += c.Waiting
	sum.OverBudget += c.OverBudget
	sum.Deleted += c.Deleted
	sum.Rejected += c.Rejected
	sum.Gaps += c.Gaps
}
