package health

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func (v *Input) volumeAspects(x *v1.Volume) []Assessment {
	losses := worse(v.assessFailover(x), v.assessLeftBehind(x))
	data := worse(v.assessData(x), worse(losses, v.AssessStandby(x)))
	return []Assessment{
		data.in(v1.TopicVolume), AssessSize(x).in(v1.TopicDisk), v.AssessBackup(x).in(v1.TopicBackup), v.assessTargetsOf(x),
	}
}

// assessData says whether tasks can use the data of a volume.
func (v *Input) assessData(x *v1.Volume) Assessment {
	st := &x.Status
	node, ready := Get[v1.Node](v, st.Node), st.Conditions.Find(v1.ConditionReady)
	switch {
	case x.Spec.Remote(), x.Spec.PerSlot:
	case v.VolumeFault(x) != "" && node.Status.State != v1.NodeDown: // which holds up a step or a deletion, too
		return assessed(Failing, v1.ConditionDiskFault, "it cannot be written on node %s: %s", st.Node, v.VolumeFault(x))
	case DamageOf(x) != "" && node != nil && node.Status.State != v1.NodeDown:
		return assessed(Failing, v1.ConditionDiskFault, "the disk of node %s may have damaged it: %s", st.Node, DamageOf(x))
	case v1.StepReason(x) != "":
		return assessed(Progressing, ReasonWaiting, "%s", v1.StepReason(x))
	case !x.Metadata.Deleted.IsZero():
		return v.assessDeletion(x)
	case st.Node == "":
	case node == nil:
		return assessed(Failing, "NodeRemoved", "its data is on node %s, which was removed", st.Node)
	case node.Status.State == v1.NodeDown:
		return assessed(Failing, ReasonNodeDown, "its data is on node %s, which is down", st.Node).because(node.Key())
	case v1.DataMissing(x):
		return ofCondition(Failing, ready)
	case ready.Status == meta.False:
		return v.assessReady(x, ready)
	case st.Move.To != "" && st.Move.Message != "":
		return assessed(Degraded, "MoveFailed", "its move to node %s is failing: %s", st.Move.To, st.Move.Message)
	case st.Move.To != "":
		return assessed(Progressing, "Moving", "it is moving to node %s", st.Move.To)
	}
	return Assessment{}
}

// VolumeFault returns why the disk of a volume cannot be written, or "". It ends with the node that has reported it.
func (v *Input) VolumeFault(x *v1.Volume) string {
	c := x.Status.Conditions.Find(v1.ConditionDiskFault)
	if c.Status != meta.True || c.Reason == v1.ReasonDamaged {
		return ""
	}
	if Get[v1.Node](v, x.Status.Node) == nil {
		return ""
	}
	return c.Message
}

// FaultyVolume says which volume of a task cannot be written or is damaged, or returns "".
func (v *Input) FaultyVolume(t *v1.Task) string {
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		if x := Get[v1.Volume](v, name); x != nil && v.VolumeFault(x) != "" {
			return "its volume " + name + " cannot be written: " + v.VolumeFault(x)
		} else if x != nil && DamageOf(x) != "" {
			return "its volume " + name + " may be damaged: " + DamageOf(x)
		}
	}
	return ""
}

// VolumesFault returns why the volumes on a node cannot be written, or "".
func (v *Input) VolumesFault(n *v1.Node) (fault string) {
	if reported := v1.VolumesFaultOf(n); reported.Reason != "" {
		return reported.Message
	}
	v.Snapshot.Each(v1.VolumeKind.Name, func(o meta.Object) bool {
		if x := o.(*v1.Volume); x.Status.Node == n.Metadata.Name {
			fault = v.VolumeFault(x)
		}
		return fault == ""
	})
	return fault
}

// awaitedVolumesDisk returns a node that refuses the new volume of a pending task because of its disk, or nil.
func (v *Input) awaitedVolumesDisk(t *v1.Task) *v1.Node {
	isDiskFault := func(r v1.PendingReason) bool { return r.Cause == v1.CauseDiskFault }
	isPlaced := func(name string) bool {
		x := Get[v1.Volume](v, name)
		return x != nil && x.Status.Node != ""
	}
	volumes := meta.SortedKeys(t.Spec.Volumes())
	if !slices.ContainsFunc(t.Status.Pending, isDiskFault) || len(volumes) == 0 || slices.ContainsFunc(volumes, isPlaced) {
		return nil
	}
	for _, n := range ObjectsOf[v1.Node](v) {
		if v1.VolumesFaultOf(n).PreventsTasks() {
			return n
		}
	}
	return nil
}

// AssessSize says whether the data of a volume fits its size.
func AssessSize(x *v1.Volume) Assessment {
	c := x.Status.Conditions.Find(v1.ConditionFits)
	if c.Status != meta.False || x.Spec.Size == 0 {
		return Assessment{}
	}
	if !x.Status.Enforced {
		c.Message += "; it holds " + v1.Size(x.Status.Used) + ", and its disk does not enforce the size"
	}
	return ofCondition(Degraded, c)
}

// AssessBackup says whether the backup files of a volume are made on schedule.
func (v *Input) AssessBackup(x *v1.Volume) Assessment {
	every, last := time.Duration(x.Spec.Backup.Every), x.Status.Backup.Time
	c := x.Status.Backup.Conditions.Find(v1.ConditionBackedUp)
	passphrase := x.Spec.Backup.Passphrase.Secret
	switch {
	case every == 0:
	case passphrase != "" && !v.WithoutSecrets && Get[v1.Secret](v, passphrase) == nil:
		return assessed(Degraded, v1.ReasonSourceMissing, "it is not backed up: secret %s with the passphrase does not exist", passphrase)
	case c.Reason == v1.ReasonUndelivered && (v.within(c.TransitionTime, startTime) || v.within(last, every+startTime)):
		// The reason stays until the next backup has ended, even if the passphrase has arrived long before.
	case c.Status == meta.False:
		return ofCondition(Degraded, c).Prefixed("its backup has failed: ")
	case x.Status.Made && !last.IsZero() && v.Now.Sub(last) > 2*every+startTime:
		return assessed(Degraded, "Overdue", "its last scheduled backup was at %s, and one is due every %s",
			last.UTC().Format(time.RFC3339), x.Spec.Backup.Every)
	}
	return v.assessBackupFiles(x)
}

// LastBackup returns the time of the newest good backup of a volume that the cluster knows, or the zero time.
func LastBackup(v Input, of *v1.Volume) time.Time {
	_, made := v.NewestBackup(of)
	if onTarget := v.lastProtected(of); onTarget.After(made) {
		return onTarget
	}
	return made
}
