// Package alerts tells webhooks what has failed, and what has recovered.
//
// It compares the failures that the cluster has with those that it has reported, so a change of the leader loses none and repeats none.
// The difference goes into a queue in the status, in the same commit that marks it as reported. Sending is slow work.
package alerts

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// Controller works on one Notification at a time.
type Controller struct {
	Sender Sender
	Memory *Memory
	Logs   LastLines // nil: no logs are sent
}

// Contract implements control.Controller.
func (c Controller) Contract() control.Contract {
	reads := []control.Input{{Kind: "Notification"}, {Kind: "Secret", Items: trigger.All}, {Kind: "Cluster", Items: c.Memory.firstChange}}
	for _, kind := range append(health.Kinds(), v1.TrialKind) {
		if kind != v1.NotificationKind {
			reads = append(reads, control.Input{Kind: kind.Name, Items: c.Memory.firstChange})
		}
	}
	return control.Contract{
		Name: "notifications", Kind: "Notification", Runs: control.OnLeader,
		Reads:  health.Reads(reads),
		Writes: []string{"Notification.status"},
	}
}

// run is one reconcile.
type run struct {
	Controller
	tx      *control.Tx
	of      *v1.Notification
	status  *v1.NotificationStatus // as it will be
	cluster string                 // its ID
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	n, ok := control.Get[v1.Notification](tx, name)
	if !ok {
		c.Memory.forget(name)
		return control.Result{}, nil
	}
	r := &run{Controller: c, tx: tx, of: n, status: meta.CloneOf(&n.Status)}
	if cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName); ok {
		r.cluster = cluster.Spec.ID
	}
	r.deliver()
	r.assess()
	control.Modify(tx, n, func(n *v1.Notification) { n.Status = *r.status })
	return tx.Result(), nil
}

// Memory has the clocks of failures and recoveries that are not reported yet. Another leader starts them over, and reports later.
type Memory struct {
	byName map[string]*clocks
	// triggered is set while every Notification has an assessment ahead, which will see further changes, too.
	triggered bool
}

// firstChange triggers a run only for the first change after an assessment.
func (m *Memory) firstChange(_, _ meta.Object) []string {
	if m.triggered {
		return nil
	}
	m.triggered = true
	return control.All
}

// clocks are those of one Notification.
type clocks struct {
	uid         int64
	failing     map[subject]failure
	well        map[subject]time.Time // since when
	unavailable map[subject]time.Time // since when, failed or not
	told        map[news]time.Time    // until when it was the latest of an open incident
	blamed      map[subject]string    // the service for which an open incident was last seen not to serve

	nextAssessment time.Time // the earliest
}

// news is a reason for which a subject was reported.
type news struct {
	subject
	reason, offender string
}

// failure is one that is not reported yet.
type failure struct {
	began time.Time
	ended time.Time // zero while it lasts
}

func (m *Memory) of(n *v1.Notification) *clocks {
	if c := m.byName[n.Metadata.Name]; c != nil && c.uid == n.Metadata.UID {
		return c
	}
	if m.byName == nil {
		m.byName = map[string]*clocks{}
	}
	c := &clocks{uid: n.Metadata.UID, failing: map[subject]failure{}, told: map[news]time.Time{}, blamed: map[subject]string{}}
	m.byName[n.Metadata.Name] = c
	return c
}

func (m *Memory) forget(name string) { delete(m.byName, name) }
