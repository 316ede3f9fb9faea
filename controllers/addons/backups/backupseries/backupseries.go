// Package backupseries makes the backups of the series that are assigned to a node, and reports what their targets have.
// Its Schedule also decides on backups to files, and on snapshots.
package backupseries

import (
	"context"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// Host does the slow work.
type Host interface {
	// RunRound returns when the round has ended.
	RunRound(ctx context.Context, r Round) Outcome
	// RetainSeries drops what the node remembers of all other series. Their backups stay.
	RetainSeries(names []string) error
}

// Round is a look at what a target has of a series.
type Round struct {
	Series *v1.BackupSeries
	Volume *v1.Volume // nil unless the node has its data
	// BackUp first makes a backup if anything has changed, and prunes.
	BackUp bool
	// With are the series of the volumes that belong with this one. They are backed up in one pause.
	With []Round
}

// Outcome is the result of a round.
type Outcome struct {
	Found       v1.BackupInventory
	Unavailable error // why nothing is known of the target
	Failed      error // why the backup or the pruning has failed

	WasEmpty   bool // the round began without a readable backup of this series
	Unreadable int  // backups that did not open then
	Watched    bool // this node has looked at the series before
	Lost       int  // backups that this node has seen vanish since the series was created

	Archived bool   // the newest backup is complete, but in a storage class that cannot be read
	Advice   string // on the settings of the bucket; it does not affect the newest backup

	// OtherClusters names those whose backups were on the target before this cluster's first one.
	OtherClusters string

	With []Outcome // one for each of Round.With
}

// Controller works on one BackupSeries at a time.
type Controller struct {
	Node string
	Host Host // may be nil

	groups map[string]*group // by the name of the first series
}

// cleanUp is the work item that forgets former series.
const cleanUp = ""

// Contract implements control.Controller.
func (*Controller) Contract() control.Contract {
	return control.Contract{
		Name: "agent/backupseries", Kind: "BackupSeries", Runs: control.OnEveryNode,
		OtherItems: func(*control.Snapshot) []string { return []string{cleanUp} },
		Reads: []control.Input{
			{Kind: "BackupSeries", Items: seriesChanged},
			{Kind: "BackupSeries", Dependents: seriesBeside},
			{Kind: "Volume", Dependents: seriesOfVolume},
			{Kind: "Volume", Items: regrouped},
			{Kind: "Cluster", Items: trigger.All},
			{Kind: "Task", Items: control.NoItems},
		},
		Writes: []string{"BackupSeries.status.{found,sealedFrom,request,digest,conditions}"},
	}
}

// seriesChanged includes all other series if one comes or goes, since that may change which of them share their rounds.
func seriesChanged(old, new meta.Object) []string {
	if old == nil || new == nil || old.(*v1.BackupSeries).Spec.Node != new.(*v1.BackupSeries).Spec.Node {
		return slices.Concat(trigger.Itself(old, new), []string{cleanUp}, control.All)
	}
	return append(trigger.Itself(old, new), cleanUp)
}

// Reconcile implements control.Controller.
func (c *Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	if c.Host == nil {
		return control.Result{}, nil
	}
	if name == cleanUp {
		c.retain(tx)
		return control.Result{}, nil
	}
	series, exists := control.Get[v1.BackupSeries](tx, name)
	if !exists || series.Spec.Node != c.Node {
		delete(c.groups, name)
		return control.Result{}, nil
	}
	members := c.membersOf(tx, series)
	if members[0].series.Metadata.Name != name { // that one runs the rounds of all
		delete(c.groups, name)
		return control.Result{}, nil
	}
	g := c.groupOf(members)
	first := g.states[0]
	if result, ended := first.Poll(tx); ended {
		g.end(result, tx.Now())
	} else if wait, backUp := g.next(members, tx.Now()); wait == 0 && !first.Running() {
		round := g.begin(members, backUp)
		first.Start(tx, func(ctx context.Context) Outcome { return c.Host.RunRound(ctx, round) })
		return control.Result{After: time.Second}, nil
	}
	for i, m := range members {
		if tx.Room() == 0 {
			tx.Requeue() // the rest with the next commit
			break
		}
		g.states[i].report(tx, m.series, m.source)
	}
	if first.Running() {
		tx.RequeueAfter(time.Minute) // it may become overdue
		return tx.Result(), nil
	}
	wait, _ := g.next(members, tx.Now())
	if wait <= 0 {
		tx.Requeue()
	}
	tx.RequeueAfter(wait)
	return tx.Result(), nil
}

func (c *Controller) retain(tx *control.Tx) {
	var names []string
	for _, s := range control.Where[v1.BackupSeries](tx, v1.ByNode, c.Node) {
		names = append(names, s.Metadata.Name)
	}
	control.Work[struct{}]{
		Key: strings.Join(names, " "),
		Run: func(context.Context) (struct{}, error) { return struct{}{}, c.Host.RetainSeries(names) },
	}.Want(tx)
}

// source is the state of the data of a series on this node.
type source struct {
	present bool
	volume  *v1.Volume
	// awaited is what a first backup has to wait for, and delay when to ask again.
	awaited string
	delay   time.Duration
}

func (c *Controller) sourceOf(tx *control.Tx, s *v1.BackupSeries) source {
	if s.Spec.Content != v1.BackupOfVolume {
		left := min(time.Duration(s.Spec.Every), maxHold) - tx.Now().Sub(s.Metadata.Created).Abs()
		if left <= 0 {
			return source{present: true}
		}
		return source{present: true, awaited: s.Spec.Hold, delay: left}
	}
	v, exists := control.Get[v1.Volume](tx, s.Spec.Volume)
	if !exists || v.Metadata.UID != s.Spec.VolumeUID || !c.hasData(v) {
		return source{awaited: "the data of the volume"}
	}
	src := source{present: true, volume: v}
	tasks := control.Where[v1.Task](tx, v1.ByNode, c.Node)
	if src.delay = host.FirstBackupDelay(v, tasks, time.Duration(s.Spec.Every), tx.Now()); src.delay > 0 {
		src.awaited = "the task that writes the volume to be ready and settled"
	}
	return src
}

// hasData reports whether the data is here, and is neither being replaced nor handed over.
func (c *Controller) hasData(v *v1.Volume) bool {
	st := &v.Status
	leaving := st.Move.Phase != "" && st.Move.Phase != v1.MoveCopying
	if leaving || st.Step.Turn != 0 || v1.DataMissing(v) {
		return false
	}
	return st.Node == c.Node && st.Made && v.Metadata.Deleted.IsZero()
}
