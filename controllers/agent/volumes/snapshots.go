package volumes

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/schedule"
	"warren.io/warren/runtime/policy/ties"
)

// This file takes snapshots of the node's volumes when they are due, and reports failures. It writes
// nothing else to the store: only the node keeps track of its snapshots.

// SnapshotsName is the name of the controller.
const SnapshotsName = "agent/snapshots"

// Snapshots works on one Volume at a time.
type Snapshots struct {
	Node string
	Host host.SnapshotScheduler

	states map[string]*snapshotState // by the name of the volume
}

// snapshotState is the memory of the snapshots of a volume.
type snapshotState struct {
	schedule.Schedule
	schedule.Runner[host.SnapshotJobState]
	job    host.SnapshotJob // of the last round
	result host.SnapshotJobState
}

// Contract implements control.Controller.
func (*Snapshots) Contract() control.Contract {
	return control.Contract{Name: SnapshotsName, Kind: "Volume", Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "Volume"}, {Kind: "Volume", Dependents: schedule.Belonging},
			{Kind: "Volume", Items: schedule.FormerCompanions}, {Kind: "Cluster", Items: trigger.All}}}
}

// Reconcile implements control.Controller.
func (c *Snapshots) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	v, exists := control.Get[v1.Volume](tx, name)
	if !exists || v.Spec.Snapshots.Every == 0 || !v.Status.Made || v.Status.Node != c.Node || !v.Metadata.Deleted.IsZero() {
		delete(c.states, name)
		return control.Result{}, nil
	}
	together, alike := schedule.Sharing(tx, v, func(other *v1.Volume) bool { return other.Spec.Snapshots == v.Spec.Snapshots })
	if alike[0].Metadata.Name != name { // that one makes the snapshots of all
		delete(c.states, name)
		return control.Result{}, nil
	}
	s, every := c.stateOf(v), time.Duration(v.Spec.Snapshots.Every)
	if result, ended := s.Poll(tx); ended {
		if result.Err != nil {
			result.Value.Problem = result.Err.Error()
		}
		s.end(tx, v, result.Value)
	}
	if s.Running() {
		return control.Result{}, nil
	}
	wait, due := s.Next(schedule.Plan{Every: every, CheckEvery: every, Last: s.result.Last}, tx.Now())
	if wait == 0 {
		job := host.SnapshotJob{Data: s.job.Data, Every: every, Keep: v.Spec.Snapshots.Keep, Due: due,
			With: ties.OtherIDs(together, v), Alike: ties.OtherIDs(alike, v)}
		s.job = job
		s.Start(tx, func(ctx context.Context) host.SnapshotJobState {
			return c.Host.ReconcileSnapshots(ctx, []host.SnapshotJob{job})[0]
		})
	}
	return control.Result{After: wait}, nil
}

func (c *Snapshots) stateOf(v *v1.Volume) *snapshotState {
	name, data := v.Metadata.Name, v1.DataID(v.Metadata.Name, v.Metadata.UID)
	if c.states == nil {
		c.states = map[string]*snapshotState{}
	}
	if s := c.states[name]; s == nil || s.job.Data != data {
		c.states[name] = &snapshotState{job: host.SnapshotJob{Data: data}}
	}
	return c.states[name]
}

func (s *snapshotState) end(tx *control.Tx, v *v1.Volume, result host.SnapshotJobState) {
	s.Checked(tx.Now(), true)
	if s.job.Due { // retries after a failure to prune would push out older snapshots
		s.Attempted(s.Began, tx.Now(), result.Made)
	}
	if result.Problem != "" && result.Problem != s.result.Problem {
		tx.Warn(v, "SnapshotFailed", "%s", result.Problem)
	}
	s.result = result
}
