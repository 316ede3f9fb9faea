package kinds

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Backup is what a backup to a BackupTarget does with a kind.
type Backup struct {
	// Omitted objects are not saved.
	Omitted bool
	// Essence strips from an object the reports that nodes repeat after a recovery, and returns false if nothing is
	// left. Only a change of the rest calls for another backup.
	Essence func(meta.Object) bool
}

var (
	whole   = Backup{Essence: func(meta.Object) bool { return true }}
	reports = Backup{Essence: func(meta.Object) bool { return false }}
	omitted = Backup{Omitted: true, Essence: reports.Essence}
)

func stripped[P meta.Object](strip func(P)) Backup {
	return Backup{Essence: func(o meta.Object) bool { strip(o.(P)); return true }}
}

func stripStatus[S, T any](o *meta.Resource[S, T]) { o.Status = *new(T) }

func stripBackupTarget(t *v1.BackupTarget) {
	stripStatus(t)
	delete(t.Metadata.Annotations, v1.AnnotationBackupAt)
}

func stripNode(n *v1.Node) {
	st := n.Status
	n.Status = v1.NodeStatus{Role: st.Role, Identity: st.Identity, Subnet: st.Subnet, Address: st.Address}
	n.Status.Settings.Values, n.Status.Settings.Locked = st.Settings.Values, st.Settings.Locked // a successor takes them over
}

func stripVolume(v *v1.Volume) {
	st := v.Status
	v.Status = v1.VolumeStatus{Node: st.Node, Made: st.Made, Step: st.Step, Move: v1.VolumeMove{Turn: st.Move.Turn}}
	v.Status.Standby.Node = st.Standby.Node
}
