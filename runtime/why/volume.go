package why

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func (s *explainer) volume(v *v1.Volume) {
	node, _ := s.object(meta.Key{Kind: v1.NodeKind.Name, Name: v.Status.Node}).(*v1.Node)
	ready, at := v.Status.Conditions.Find(v1.ConditionReady), v.Status.Node
	waits := cmp.Or(v1.StepReason(v), v1.IndexKept(objectsOf[v1.Node](&s.Input), objectsOf[v1.Volume](&s.Input)).Reason(v))
	switch {
	case v.Spec.Remote():
		s.setCauseUpTo(Progressing, "is on the file server %s", v.Spec.Source)
	case v.Spec.PerSlot:
		s.setCauseUpTo(Progressing, "has no data of its own: each slot has a volume, such as %s-1", v.Metadata.Name)
	case s.volumeFault(v) != "" && node.Status.State == v1.NodeReady:
		s.setCause("cannot be written on node %s: %s", at, s.volumeFault(v))
	case waits != "":
		s.setCause("%s", waits)
	case at == "":
		s.setCauseUpTo(Progressing, "has no data yet: it is created when the first task that mounts it starts")
	case node == nil:
		s.setCause("was on node %s, which is gone", at)
	case node.Status.State != v1.NodeReady:
		s.setCause("is on node %s, which is not Ready: %s", at, s.readyMessage(node))
	case !v.Metadata.Deleted.IsZero():
		s.setCause("has been pending deletion for %s", v1.Age(v.Metadata.Deleted, s.Now))
	case ready.Status == meta.False:
		s.setCause("cannot be used on node %s: %s", at, ready.Message)
	case v.Status.Move.To != "" && v.Status.Move.Message != "":
		s.setCause("is moving from node %s to %s, but the copy is failing: %s", at, v.Status.Move.To, v.Status.Move.Message)
	case v.Status.Move.To != "":
		s.setCauseUpTo(Progressing, "is moving from node %s to %s", at, v.Status.Move.To)
	case !v.Status.Made:
		s.setCauseUpTo(Progressing, "has no data yet: node %s creates it when the first task that mounts it starts", at)
	case s.volumeTrouble(v) != "":
		s.setCause("has its data on node %s, but %s", at, s.volumeTrouble(v))
	case s.assessment.Topic == v1.TopicVolume:
		s.setCause("has its data on node %s, but %s", at, s.assessment.Message)
	default:
		s.setCauseUpTo(Healthy, "has its data on node %s", at)
	}
	if c := v.Status.Backup.Conditions.Find(v1.ConditionBackedUp); c.Status == meta.False && !strings.Contains(s.Cause, c.Message) {
		s.addDetail("its scheduled backup is failing: %s", c.Message)
	}
	s.addStandby(v)
	s.addRestore(v)
	s.events(false)
}

// addRestores names the way back for each volume of a task whose data is lost, and reports whether there is one.
func (s *explainer) addRestores(t *v1.Task) (lost bool) {
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		v, ok := s.object(meta.Key{Kind: v1.VolumeKind.Name, Name: name}).(*v1.Volume)
		if !ok {
			continue
		}
		// The node may notice the loss before the task does.
		if problem := v.Status.Conditions.Find(v1.ConditionReady).Message; v1.DataMissing(v) && !strings.Contains(t.Status.Message, problem) {
			s.addDetail("volume %s cannot be used: %s", name, problem)
		}
		lost = s.addRestore(v) || lost
	}
	return lost
}

// addRestore names the newest backup of a volume and the command that restores it, and reports whether its data is lost.
func (s *explainer) addRestore(v *v1.Volume) bool {
	name := v.Metadata.Name
	_, hasNode := s.Snapshot.Get(meta.Key{Kind: v1.NodeKind.Name, Name: v.Status.Node})
	if v.Status.Step.Turn != 0 || !v1.DataMissing(v) && (hasNode || v.Status.Node == "") {
		return false
	}
	s.addKept(v)
	file, made := s.newestBackup(v)
	if file == "" {
		s.addDetail("the cluster knows of no backup of volume %s", name)
	} else {
		s.addDetail("the newest backup of volume %s known to the cluster is %s, created %s", name, file, s.ago(made))
	}
	s.addCommand("warrenctl volume restore %s --from %s", name, cmp.Or(file, "FILE"))
	s.addCommand("warrenctl volume reset %s   # to start empty", name)
	return true
}

// addKept names the data that may be what a volume has lost: after a recovery the cluster may have an old name or node for it.
func (s *explainer) addKept(v *v1.Volume) {
	name := v.Metadata.Name
	for _, c := range v1.IndexKept(objectsOf[v1.Node](&s.Input), objectsOf[v1.Volume](&s.Input))[name] {
		s.addDetail("a former volume %s has left unused data, which may be newer than any backup: %s", name, c.Place())
		s.addCommand("warrenctl volume adopt %s %s --node %s", name, c.ID, c.Node.Metadata.Name)
	}
}

// newestBackup returns the newest backup that was made by the schedule or by hand, as restore takes it.
func (v *Input) newestBackup(of *v1.Volume) (file string, made time.Time) {
	if last := of.Status.Backup; last.File != "" {
		file, made = fmt.Sprintf("%s:%s", cmp.Or(of.Spec.Backup.Node, of.Status.Node), last.File), last.Time
	}
	if op := v1.NewestBackups(objectsOf[v1.VolumeOperation](v))[of.Metadata.Name]; op != nil && op.Metadata.Created.After(made) {
		return op.Spec.File, op.Metadata.Created
	}
	return file, made
}

// objectsOf returns the objects of a kind.
func objectsOf[R any, P meta.Ptr[R]](v *Input) (out []P) {
	v.Snapshot.Each(meta.KindOf[R, P](), func(o meta.Object) bool { out = append(out, o.(P)); return true })
	return out
}
