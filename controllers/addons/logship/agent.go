package logship

import (
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file tells a node where to send its logs, and reports how that goes.

// ShippersName is that of the controller.
const ShippersName = "agent/logshippers"

// The least time between two reports, so that lines cause few writes.
const (
	newsInterval   = 5 * time.Second
	countsInterval = 5 * time.Minute
)

// Host sends logs in the background. Its methods do not block.
type Host interface {
	// Ship runs these shippers, and forgets all others.
	Ship([]*v1.LogShipper)
	// Reports returns the shippers that have begun, with their present status.
	Reports() []*v1.LogShipper
}

// Shippers has a single work item, for all shippers of its node.
type Shippers struct {
	Node string
	Host Host // may be nil
}

// Contract implements control.Controller.
func (Shippers) Contract() control.Contract {
	return control.Contract{
		Name: ShippersName, Runs: control.OnEveryNode,
		Reads:  []control.Input{{Kind: "LogShipper"}, {Kind: "Cluster"}},
		Writes: []string{"LogShipper.status.{lines,budgetUsed,time,conditions,observedGeneration}"},
	}
}

// Reconcile implements control.Controller.
func (c Shippers) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	if c.Host == nil {
		return control.Result{}, nil
	}
	c.Host.Ship(control.Where[v1.LogShipper](tx, v1.ByNode, c.Node))
	for _, present := range c.Host.Reports() {
		stored, exists := control.Get[v1.LogShipper](tx, present.Metadata.Name)
		if !exists || present.Status.Conditions.Find(v1.ConditionSending).Status == "" {
			continue
		}
		tx.RequeueAfter(report(tx, stored, present.Status))
	}
	return tx.Result(), nil
}

// report stores a status that has changed, or returns how long that has to wait.
func report(tx *control.Tx, stored *v1.LogShipper, status v1.LogShipperStatus) time.Duration {
	was := &stored.Status
	interval := countsInterval
	switch {
	case isNews(was, &status):
		interval = newsInterval
	case was.Lines == status.Lines && similarBudgetUse(stored, status.BudgetUsed) && sameMessages(was, &status):
		return 0
	}
	if age := tx.Now().Sub(was.Time); age >= 0 && age < interval {
		return interval - age
	}
	conditions := was.Conditions
	for _, c := range status.Conditions {
		conditions = conditions.With(c, tx.Now())
	}
	status.Conditions = conditions
	status.Time = tx.Now()
	status.State = was.State
	control.Modify(tx, stored, func(s *v1.LogShipper) { s.Status = status })
	return 0
}

func isNews(was, is *v1.LogShipperStatus) bool {
	hasBegun := was.Lines.Sent == 0 && is.Lines.Sent > 0
	if hasBegun || was.ObservedGeneration != is.ObservedGeneration {
		return true
	}
	return !slices.EqualFunc(was.Conditions, is.Conditions, func(a, b meta.Condition) bool { return a.Reason == b.Reason })
}

// similarBudgetUse ignores growth by less than a tenth of the budget.
// Otherwise an idle node would write for as long as its attempts to reach the receiver fail.
func similarBudgetUse(stored *v1.LogShipper, used meta.Bytes) bool {
	growth := used - stored.Status.BudgetUsed
	return growth >= 0 && growth <= stored.Spec.Settings.DailyBudget/10
}

func sameMessages(x, y *v1.LogShipperStatus) bool {
	return slices.EqualFunc(x.Conditions, y.Conditions, func(a, b meta.Condition) bool { return a.Message == b.Message })
}
