package why

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) volume(v *v1.Volume) {
	node, _ := s.Object(meta.Key{Kind: v1.NodeKind.Name, Name: v.Status.Node}).(*v1.Node)
	ready, at := v.Status.Conditions.Find(v1.ConditionReady), v.Status.Node
	waits := cmp.Or(v1.StepReason(v), v1.IndexKept(health.ObjectsOf[v1.Node](&s.Input), health.ObjectsOf[v1.Volume](&s.Input)).Reason(v))
	switch {
	case v.Spec.Remote():
		s.setCauseUpTo(health.Progressing, "is on the file server %s", v.Spec.Source)
	case v.Spec.PerSlot:
		s.setCauseUpTo(health.Progressing, "has no data of its own: each slot has a volume, such as %s-1", v.Metadata.Name)
	case s.VolumeFault(v) != "" && node.Status.State == v1.NodeReady:
		s.setCause("cannot be written on node %s: %s", at, s.VolumeFault(v))
	case health.DamageOf(v) != "" && node != nil && node.Status.State == v1.NodeReady:
		s.setCause("may be damaged by the disk of node %s: %s", at, health.DamageOf(v))
	case waits != "":
		s.setCause("%s", waits)
	case at == "":
		s.setCauseUpTo(health.Progressing, "has no data yet: it is created when the first task that mounts it starts")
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
		s.setCauseUpTo(health.Progressing, "is moving from node %s to %s", at, v.Status.Move.To)
	case !v.Status.Made:
		s.setCauseUpTo(health.Progressing, "has no data yet: node %s creates it when the first task that mounts it starts", at)
	case s.volumeTrouble(v) != "":
		s.setCause("has its data on node %s, but %s", at, s.volumeTrouble(v))
	case s.assessment.Topic == v1.TopicVolume:
		s.setCause("has its data on node %s, but %s", at, s.assessment.Message)
	default:
		s.setCauseUpTo(health.Healthy, "has its data on node %s", at)
	}
	if c := v.Status.Backup.Conditions.Find(v1.ConditionBackedUp); c.Status == meta.False && !s.tells(c.Message) {
		s.addDetail("its scheduled backup is failing: %s", c.Message)
	}
	s.addTargets(v)
	s.addStandby(v)
	s.addDamage(v)
	s.addRestore(v)
	s.addDataChoices(v, node)
	s.events(false)
}

// addRestores names the way back for each volume of a task whose data is lost, and reports whether there is one.
func (s *explainer) addRestores(t *v1.Task) (lost bool) {
	for _, name := range meta.SortedKeys(t.Spec.Volumes()) {
		v, ok := s.Object(meta.Key{Kind: v1.VolumeKind.Name, Name: name}).(*v1.Volume)
		if !ok {
			continue
		}
		// The node may notice the loss before the task does.
		problem := cmp.Or(s.VolumeFault(v), v.Status.Conditions.Find(v1.ConditionReady).Message)
		if v1.DataMissing(v) && !s.tells(problem) {
			s.addDetail("volume %s cannot be used: %s", name, problem)
		}
		if health.DamageOf(v) != "" {
			s.addCommand("warrenctl why volume/%s   # its disk may have damaged it", name)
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
	s.addNewestBackup(v)
	if s.VolumeFault(v) == "" { // otherwise the data may return with its disk
		s.addCommand("warrenctl volume reset %s%s   # to start empty", name, s.nodeFlag(v, ""))
	}
	return true
}

// addKept names the data that may be what a volume has lost: after a recovery the cluster may have an old name or node for it.
func (s *explainer) addKept(v *v1.Volume) {
	name := v.Metadata.Name
	for _, c := range v1.IndexKept(health.ObjectsOf[v1.Node](&s.Input), health.ObjectsOf[v1.Volume](&s.Input))[name] {
		s.addDetail("a former volume %s has left unused data, which may be newer than any backup: %s", name, c.Place())
		s.addCommand("warrenctl volume adopt %s %s --node %s", name, c.ID, c.Node.Metadata.Name)
	}
}

// addNewestBackup recommends the newest backup that can be restored now, and names newer ones that cannot.
func (s *explainer) addNewestBackup(v *v1.Volume) {
	name, files := v.Metadata.Name, s.BackupFiles(v)
	series, made := s.NewestOnTarget(v)
	for _, f := range files {
		if made.After(f.Made) {
			break
		}
		if f.Problem != "" {
			s.addDetail("the backup %s, created %s, cannot be restored now: %s", f, s.ago(f.Made), f.Problem)
			continue
		}
		s.addDetail("the newest backup of volume %s known to the cluster is %s, created %s", name, f, s.ago(f.Made))
		s.addCommand("warrenctl volume restore %s --from %s%s", name, shellWord(f.String()), s.nodeFlag(v, f.Node))
		if f.Node == "" { // a recovered cluster has not heard of later ones, and no node sees that directory
			s.addDetail("if there may be later backups beside it, give --from their directory, which takes the newest")
		}
		return
	}
	node := s.nodeFlag(v, "")
	switch {
	case series != nil:
		target := series.Spec.Target
		s.addDetail("the newest backup of volume %s is on backup target %s, created %s", name, target, s.ago(made))
		if s.AssessReport(series).Health != health.Healthy {
			s.addDetail("that is the last report; no node has checked the target again yet")
		}
		s.addCommand("warrenctl volume restore %s --from %s%s", name, target, node)
	case len(health.BackupSeriesOf(s.Input, v)) > 0:
		s.addDetail("no backup target reports a backup of volume %s that can be restored now", name)
		s.addCommand("warrenctl get backupseries")
	case len(files) > 0:
		s.addCommand("warrenctl volume restore %s --from DIR%s   # if you have its disk, or a copy", name, node)
	default:
		s.addDetail("the cluster knows of no backup of volume %s", name)
		s.addCommand("warrenctl volume restore %s --from FILE%s", name, node)
	}
}

// nodeFlag returns the --node that a volume needs if its own is gone: one on which its services may run.
func (s *explainer) nodeFlag(x *v1.Volume, preferred string) string {
	if health.Get[v1.Node](&s.Input, x.Status.Node) != nil || health.Get[v1.Node](&s.Input, x.Spec.Node) != nil {
		return ""
	}
	var constraints v1.Constraints
	for _, service := range health.ObjectsOf[v1.Service](&s.Input) {
		if _, mounts := service.Spec.Volumes()[x.Metadata.Name]; mounts {
			constraints = append(constraints, service.Spec.Placement.ParseConstraints()...)
		}
	}
	var usable, fitting []string
	for _, n := range health.ObjectsOf[v1.Node](&s.Input) {
		if n.Status.State != v1.NodeReady || n.Spec.Unschedulable || v1.IsWitness(n) || health.IsUnfit(n) {
			continue
		}
		usable = append(usable, n.Metadata.Name)
		if constraints.FirstUnmet(n) == "" {
			fitting = append(fitting, n.Metadata.Name)
		}
	}
	if slices.Contains(fitting, preferred) {
		return " --node " + preferred
	}
	return " --node " + cmp.Or(cmp.Or(fitting...), cmp.Or(usable...), "NAME")
}

// shellWord quotes a path if a shell would split or expand it.
func shellWord(s string) string {
	if !strings.ContainsAny(s, " \t\n'\"`$&|;<>()[]{}*?!#") {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// volumeTrouble returns what endangers the data of a volume that tasks can use, or "".
func (s *explainer) volumeTrouble(x *v1.Volume) string {
	if a := health.AssessSize(x); a.Health != health.Healthy {
		return "it exceeds its size: " + a.Message
	}
	return s.AssessBackup(x).Message
}
