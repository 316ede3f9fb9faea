// Package backups decides who backs up what, and when: to BackupTargets, and to the backup files of volumes.
package backups

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/imagechoice"
)

// This file divides each BackupTarget into series, assigns them to nodes, and sums up their reports.

// Settings are those of a target, with the values of its Secrets.
type Settings struct {
	Cluster, Target, URL string
	Passphrase           []byte
	Credentials          v1.Values
}

// Grants returns what a node needs to use one series, and no other.
type Grants func(content v1.BackupContent, volume string) (v1.Values, error)

// Targets works on one BackupTarget at a time.
type Targets struct {
	// Unlock checks settings and derives their key, which is slow. It does not contact the target.
	Unlock func(Settings) (Grants, error)
	// Epoch is that of the last recovery on the leader's machine, which the Cluster may not have yet.
	Epoch int64
	// Seal and Intact are those of the controller secrets.
	Seal   func(key string, plain, about []byte) (string, error)
	Intact func(sealed string, about []byte) bool
}

// Contract implements control.Controller.
func (Targets) Contract() control.Contract {
	reads := []control.Input{control.On(targetOf), {Kind: "Task", Items: ifTaskMatters}}
	for _, kind := range digestedKinds() {
		reads = append(reads, control.Input{Kind: kind.Name, Items: allTargets})
	}
	return control.Contract{
		Name: "backuptargets", Kind: "BackupTarget", Runs: control.OnLeader, Reads: health.Reads(reads),
		Writes: []string{
			"BackupSeries", "BackupSeries.spec", "BackupSeries.status.state", "BackupTarget.status", "Cluster.status.epoch",
		},
	}
}

func targetOf(old, new *v1.BackupSeries) []string {
	return []string{cmp.Or(new, old).Spec.Target}
}

// ifTaskMatters keeps the images up to date, and what a target says of data outside of volumes.
func ifTaskMatters(old, new meta.Object) []string {
	hasChanges := func(o meta.Object) bool {
		t, ok := o.(*v1.Task)
		return ok && t.Status.ChangedFiles
	}
	if hasChanges(old) == hasChanges(new) && sameImages(old, new) {
		return nil
	}
	return control.All
}

func sameImages(old, new meta.Object) bool {
	return slices.Equal(imagechoice.ImageUses(old), imagechoice.ImageUses(new))
}

func hasHomes(o meta.Object) bool {
	svc, ok := o.(*v1.Service)
	return ok && len(svc.Status.Nodes) > 0
}

// allTargets ignores most of the status of workloads, which changes all the time.
func allTargets(old, new meta.Object) []string {
	switch new.(type) {
	case *v1.Service, *v1.Job, *v1.CronJob, *v1.Ingress:
		hasSameSpec := old != nil && old.Meta().Generation == new.Meta().Generation
		if hasSameSpec && hasHomes(old) == hasHomes(new) && sameImages(old, new) {
			return nil
		}
	}
	return control.All
}

// recheck is for what time alone changes about a target that is not ready.
const recheck = 30 * time.Second

// Reconcile implements control.Controller. The series of a deleted target are collected with their owner.
func (c Targets) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	target, exists := control.Get[v1.BackupTarget](tx, name)
	cluster, hasCluster := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !exists || !hasCluster {
		return control.Result{}, nil
	}
	p := &plan{Targets: c, tx: tx, target: target, cluster: cluster, nodes: control.List[v1.Node](tx)}
	if cluster.Status.Epoch < c.Epoch {
		control.Modify(tx, cluster, func(cluster *v1.Cluster) { cluster.Status.Epoch = c.Epoch })
		return control.Result{}, nil
	}
	room := tx.Room()
	if err := p.carryOut(); err != nil {
		return control.Result{}, err
	}
	if tx.Room() < room {
		return control.Result{}, nil // the writes trigger a run that sees them
	}
	if ready := summarize(tx, target); ready {
		return control.Result{}, nil
	}
	return control.Result{After: recheck}, nil
}

func seriesOf(tx *control.Tx, t *v1.BackupTarget) []*v1.BackupSeries {
	return control.Where[v1.BackupSeries](tx, v1.BySource, t.Key().String())
}

// summarize stores the assessment, for tables and for programs.
func summarize(tx *control.Tx, target *v1.BackupTarget) (isReady bool) {
	in, all := health.InputOf(tx), seriesOf(tx, target)
	ready := meta.Condition{
		Type: v1.ConditionReady, Status: meta.True, Reason: health.ReasonRestorable, Message: health.BackupScope(in, target),
	}
	if a := health.Assess(in, target); a.Health != health.Healthy {
		ready.Status, ready.Reason, ready.Message = meta.False, a.Reason, a.Message
	}
	control.Modify(tx, target, func(t *v1.BackupTarget) {
		st := &t.Status
		st.Conditions = st.Conditions.With(ready, tx.Now())
		st.Volumes, st.Restorable, st.Time = len(volumesOf(tx, target)), 0, time.Time{}
		for _, s := range all {
			if s.Spec.Content == v1.BackupOfVolume && health.Protects(in, s) {
				st.Restorable++
			}
			if health.HasBackup(in, s) && s.Status.Found.Time.After(st.Time) {
				st.Time = s.Status.Found.Time
			}
		}
	})
	for _, s := range all {
		if tx.Room() > 0 {
			state := health.BackupState(in, s)
			control.Modify(tx, s, func(s *v1.BackupSeries) { s.Status.State = state })
		}
	}
	return ready.Status == meta.True
}
