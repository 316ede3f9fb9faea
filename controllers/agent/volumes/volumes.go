// Package volumes looks after the volumes of a node, and their snapshots.
package volumes

import (
	"cmp"
	"context"
	"math/bits"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/internal/taskdata"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/provenance"
)

// This file reports the state of a node's volumes and kept data, and carries out steps such as a restore. When a volume is
// deleted, it tells the host to keep or remove the data.

// Name of the controller and its finalizer. The host enqueues it.
const Name = "agent/volumes"

// Controller works on all volumes of a node at once.
type Controller struct {
	Node string
	Host host.Volumes
	// Local returns the tasks that this node has started by itself, of which the store learns later. It may be nil.
	Local func() []*v1.Task
	// DiskFault returns why the disk of the volumes cannot be written. It may be nil. Changes trigger another run.
	DiskFault func() (fault v1.DiskFault, known bool)
}

// Contract implements control.Controller.
func (c Controller) Contract() control.Contract {
	return control.Contract{
		Name: Name, Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "Volume", Same: control.Same(sameVolume)}, {Kind: "Cluster"},
			control.On(taskRemoved), control.On(c.nodeChanged)},
		Writes: []string{"Volume.status.{path,made,used,free,enforced,conditions,stepResult}", "Node.status.kept",
			"Volume.status.conversion.{copied,error}",
			"Volume.status.move.{still,near,arrived,cleared,clearedBy,copied,pass,message}", "Volume.status.standby.{copy,writer}"},
		Finalizer: []string{"Volume"},
	}
}

// sameVolume ignores the reports of this controller.
func sameVolume(a, b *v1.Volume) bool {
	return a.Spec == b.Spec && a.Status.Node == b.Status.Node && a.Metadata.Deleted.Equal(b.Metadata.Deleted) && v1.SameMove(a, b) &&
		a.Status.Move.Still == b.Status.Move.Still && slices.Equal(a.Metadata.Finalizers, b.Metadata.Finalizers) && sameStandbyReports(a, b) &&
		a.Status.Storage() == b.Status.Storage() && a.Status.Conversion == b.Status.Conversion &&
		damageOf(a).Message == damageOf(b).Message && provenance.Of(a) == provenance.Of(b)
}

// taskRemoved triggers a run if a task is gone or has ended, since a deleted volume or a step may have waited for that.
func taskRemoved(old, new *v1.Task) []string {
	if old == nil {
		return nil
	}
	hasEnded := new == nil || !old.Status.Phase.Terminal() && new.Status.Phase.Terminal()
	if hasEnded && len(old.Spec.Volumes()) > 0 {
		return control.One(old, new)
	}
	return nil
}

// pollInterval is how often the sizes are measured.
const pollInterval = time.Minute

// Reconcile implements control.Controller.
func (c Controller) Reconcile(ctx context.Context, tx *control.Tx, _ string) (control.Result, error) {
	all := control.Where[v1.Volume](tx, v1.ByNode, c.Node)
	if c.reportDiskFault(tx, all) {
		// A fault is committed before a call that may wait for the disk. Its end must not hold up a node without managers.
		if fault, _ := c.DiskFault(); fault.Reason == "" {
			c.Host.ReconcileVolumes(ctx, c.requests(tx, all))
		}
		tx.Requeue()
		return tx.Result(), nil
	}
	ask := c.requests(tx, all)
	states := c.Host.ReconcileVolumes(ctx, ask) // also without volumes: all data on the node is then stray
	if hasKept := c.reportKept(tx); len(all) == 0 && !hasKept {
		return control.Result{}, nil
	}
	tx.RequeueAfter(pollInterval)
	node := &v1.NodeStatus{}
	if n, ok := control.Get[v1.Node](tx, c.Node); ok {
		node = &n.Status
	}
	for i, s := range states {
		if ask[i].Step.Turn != s.Step.Turn { // the host says when it is done
			continue
		}
		if inProgress(ask[i].Move, s) {
			tx.RequeueAfter(movePollInterval)
		}
		if s.Standby != nil {
			tx.RequeueAfter(s.Standby.Again)
		}
		if tx.Room() == 0 {
			tx.Requeue() // the rest with the next commit
			return tx.Result(), nil
		}
		if all[i].Status.Node != c.Node {
			c.reportCopy(tx, all[i], s, ask[i].Move)
			c.reportStandby(tx, all[i], s.Standby)
			continue
		}
		if awaitsFirstData(all[i]) && s.Step.Turn == 0 {
			s.Problem = "" // the host does not know of the step yet, and finds the kept data in its way
		}
		report(tx, all[i], s, ask[i].Ends != "", node)
		reportStep(tx, all[i], s)
		if ask[i].Ends == "" {
			reportDamage(tx, all[i], s.Damage)
		}
		c.reportStorage(tx, all[i], s)
		c.reportStandby(tx, all[i], s.Standby)
	}
	return tx.Result(), nil
}

// requests returns what the host has to do for each volume.
func (c Controller) requests(tx *control.Tx, all []*v1.Volume) []host.Volume {
	used, live := map[string]bool{}, map[string]bool{}
	tasks := control.Where[v1.Task](tx, v1.ByNode, c.Node)
	if c.Local != nil {
		tasks = append(tasks, c.Local()...)
	}
	for _, t := range tasks {
		if t.Spec.Job != "" && t.Status.Phase.Terminal() {
			continue // it stays only for its logs
		}
		for name := range t.Spec.Volumes() {
			used[name], live[name] = true, live[name] || !t.Status.Phase.Terminal()
		}
	}
	ask := make([]host.Volume, len(all))
	for i, v := range all {
		ask[i] = taskdata.HostVolume(v)
		ask[i].Damage, ask[i].DamagedSince = damageOf(v).Message, damageOf(v).TransitionTime
		ask[i].Size, ask[i].Records = int64(v.Spec.Size), provenance.Of(v).Encode()
		ask[i].Pooled, ask[i].Storage, ask[i].Used = taskdata.IsPooled(v), v.Status.Storage(), int64(v.Status.Used)
		if v.Status.Node == c.Node {
			ask[i].Conversion = v.Status.Conversion
		}
		if st := &v.Status.Standby; st.Turn != 0 {
			s := &ask[i].Standby
			s.Here = st.Node == c.Node
			s.Every = cmp.Or(time.Duration(v.Spec.Standby.Every), pollInterval) // the standby may outlast its spec
			s.Set = setOf(tx, v)
			s.WriterTurn, s.Behind, s.Lost = st.Writer.Turn, st.Writer.Behind, st.Writer.Lost
			if st.MaxLoss != 0 {
				s.Lease, s.Delegation = cmp.Or(time.Duration(v.Spec.Standby.LeaseDuration), v1.StandbyLease), st.Writer.Delegation
			}
		}
		switch {
		case v.Status.Node != c.Node:
			ask[i].Move, ask[i].From = movePart(v, c.Node), v.Status.Node
		case v.Status.Step.Turn != 0:
			ask[i].Step = c.dueStep(v, live[v.Metadata.Name])
		case v1.MoveStopsTasks(v) && !live[v.Metadata.Name]: // nothing removes the task of a completed migration
			ask[i].Move = host.MoveFreeze
		case v.Metadata.Deleted.IsZero() || used[v.Metadata.Name] || len(v.Status.Move.Leftovers) > 0 || v.Status.Move.To != "":
		case v.Status.Standby.Node != "": // its copy is removed first
		case v.Spec.Retain == v1.RetainDelete:
			ask[i].Ends = host.RemoveData
		default:
			ask[i].Ends = host.KeepData
		}
	}
	return ask
}

// report writes the status, and keeps the finalizer until the data was kept or removed.
func report(tx *control.Tx, v *v1.Volume, s host.VolumeState, ends bool, node *v1.NodeStatus) {
	if tx.Finalize(v, !s.Ended); s.Ended {
		return
	}
	was := &v.Status
	is := *was
	ready := meta.Condition{Type: v1.ConditionReady, Status: meta.True, Reason: "Made", Message: "its data is there"}
	switch {
	case s.Problem != "":
		ready.Status, ready.Reason, ready.Message = meta.False, "Problem", s.Problem
	case ends:
		ready.Status, ready.Reason, ready.Message = meta.False, "Deleted", "its data is removed"
		if at := v1.RetainedPath(v); at != "" {
			ready.Message = "its data is kept on node " + was.Node + " in " + at
		}
		switch before := was.Conditions.Find(v1.ConditionReady); before.Reason {
		case "Deleted":
			ready.Message = before.Message
		case "Problem":
			ready.Message = "nothing is kept or removed: " + before.Message
		}
	case !s.Made:
		ready.Status, ready.Reason, ready.Message = meta.Unknown, "Unused", "its data is made when the first task starts"
	}
	if !ends {
		is.Path, is.Made = s.Path, was.Made || s.Made
	}
	if s.Measured {
		is.Used, is.Free = rounded(was.Used, s.Used, 1<<20), rounded(was.Free, s.Free, 64<<20)
	}
	is.Enforced, is.Move.Still = s.Enforced, s.Still
	is.Conditions = was.Conditions.With(ready, tx.Now())
	if disk, news := diskOf(v, node); news {
		if is.Conditions = is.Conditions.With(disk, tx.Now()); disk.Status == meta.True {
			tx.Warn(v, v1.ConditionDiskFull, "%s", disk.Message)
		}
	}
	if before := was.Conditions.Find(v1.ConditionReady); before.Reason != ready.Reason && ready.Status == meta.False {
		if s.Problem != "" {
			tx.Warn(v, ready.Reason, "%s", ready.Message)
		} else {
			tx.Event(v, ready.Reason, "%s", ready.Message)
		}
	}
	if v.Spec.Size > 0 && s.Measured {
		is.Conditions = is.Conditions.With(fits(tx, v, meta.Bytes(s.Used), s.Enforced), tx.Now())
	}
	control.Modify(tx, v, func(v *v1.Volume) { v.Status = is })
}

// fits compares the size of a volume with its limit. A volume that was too large has to shrink by a twentieth to fit again.
func fits(tx *control.Tx, v *v1.Volume, used meta.Bytes, enforced bool) meta.Condition {
	size, before := v.Spec.Size, v.Status.Conditions.Find(v1.ConditionFits)
	most := size
	if enforced { // it never exceeds the limit, and people should know before it is completely full
		most -= size / 50
	}
	if used <= size-size/20 || used <= most && before.Status != meta.False {
		how := ", which is watched and not enforced"
		if enforced {
			how = ", which its disk enforces"
		}
		return meta.Condition{Type: v1.ConditionFits, Status: meta.True, Reason: "Fits", Message: "it has no more than " + v1.Size(size) + how}
	}
	c := meta.Condition{Type: v1.ConditionFits, Status: meta.False, Reason: "TooLarge", Message: "it has more than the " + v1.Size(size) + " of spec.size"}
	if enforced {
		c.Reason, c.Message = "Full", "it has all of the "+v1.Size(size)+" of spec.size, or nearly: its disk refuses more"
	}
	if before.Status != meta.False {
		tx.Warn(v, c.Reason, "%s", c.Message)
	}
	return c
}

// rounded returns a rounded number of bytes. The old one stays while the new one differs by less than a tenth, or by less than least,
// so that an idle cluster writes nothing.
func rounded(told meta.Bytes, now int64, least meta.Bytes) meta.Bytes {
	n := meta.Bytes(now)
	if told > 0 && max(n-told, told-n) <= max(told/10, least) {
		return told
	}
	unit := meta.Bytes(1) << max(0, bits.Len64(uint64(n))-5) // 5 significant bits
	return (n + unit/2) / unit * unit
}

// nodeChanged triggers a run if a disk of the node became full or has room again, or if the node has lost its report of kept data.
func (c Controller) nodeChanged(old, new *v1.Node) []string {
	isOwn := new != nil && new.Metadata.Name == c.Node
	if isOwn && (old == nil || !sameDisks(old, new)) {
		return control.One(old, new)
	}
	return trigger.Feature(v1.FeatureStandbySets)(old, new)
}

// sameDisks is also false if a shortage changes: whoever hears of that looks for the volume that has grown.
func sameDisks(a, b *v1.Node) bool {
	sameShortage := func(x, y v1.Shortage) bool { return x.Message == y.Message }
	return a.Status.DiskFull == b.Status.DiskFull && v1.SameKept(a, b) && slices.EqualFunc(a.Status.Shortages, b.Status.Shortages, sameShortage)
}

// diskOf returns the condition of a volume's disk, given the status of its node, and whether it has changed. A disk that was never
// full has no condition.
func diskOf(v *v1.Volume, node *v1.NodeStatus) (is meta.Condition, news bool) {
	was := v.Status.Conditions.Find(v1.ConditionDiskFull)
	is = meta.Condition{Type: v1.ConditionDiskFull, Status: meta.False, Reason: "Room", Message: "there is room on its disk"}
	if slices.Contains(node.FullVolumes, v.Metadata.Name) {
		is.Status, is.Reason, is.Message = meta.True, "Full", "what writes there fails: "+whyFull(node, v.Metadata.Name)
	}
	return is, was.Status != is.Status && (was.Status != "" || is.Status == meta.True)
}

// whyFull returns what status.diskFull says about a volume whose disk is full.
func whyFull(node *v1.NodeStatus, volume string) string {
	for part := range strings.SplitSeq(node.DiskFull, "; ") {
		if text, ok := strings.CutPrefix(part, v1.VolumeFullPrefix(volume)); ok {
			return text
		}
	}
	return "its disk is full"
}
