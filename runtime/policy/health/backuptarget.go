package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/ties"
)

// ReasonRestorable is the state of a healthy BackupTarget or BackupSeries.
const ReasonRestorable = "Restorable"

// ReasonIncomplete is the state of a BackupTarget that lacks data which a restored service would need.
const ReasonIncomplete = "Incomplete"

// Reasons of the condition BackedUp of a BackupSeries.
const (
	// reasonArchived means that the newest backup cannot be read until the provider restores it.
	reasonArchived = "Archived"
	// reasonBucketSettings means that the newest backup is complete, and the message has advice.
	ReasonBucketSettings = "BucketSettings"
)

// ReasonBackupsLost is the type and the reason of the condition of a series whose backups have vanished.
const ReasonBackupsLost = "BackupsLost"

// AcceptLossPrefix begins a value of v1.AnnotationBackupAt that also ends the reports of the backups lost so far,
// and of those of other clusters.
const AcceptLossPrefix = "accept-loss-"

// HasLostBackups reports whether backups of a series have vanished.
func HasLostBackups(s *v1.BackupSeries) bool {
	return s.Status.Conditions.Find(ReasonBackupsLost).Status == meta.True
}

// ReasonOtherCluster is the type and the reason of the condition of a new site that has found another cluster's backups.
const ReasonOtherCluster = "OtherCluster"

// RestoreSiteCommands are the ways to restore a dead site, for messages.
const RestoreSiteCommands = "warrenctl site replace SITE BOX --from URL, or without a site relay warren recover --from URL"

// OtherClusterFinding says whose backups a series has found on its target and what to do, or returns "".
func OtherClusterFinding(s *v1.BackupSeries) string {
	c := s.Status.Conditions.Find(ReasonOtherCluster)
	if c.Status != meta.True {
		return ""
	}
	return c.Message + "; if this site replaces that one, it runs without its data: restore it with " + RestoreSiteCommands +
		"; if not: warrenctl backup run " + s.Spec.Target + " --accept-loss"
}

// moreUrgent is like worse. But a site may live with a loss, or with backups on the same disk, and that must not hide
// a new failure.
func moreUrgent(a, b Assessment) Assessment {
	lasting := []string{ReasonBackupsLost, ReasonOtherCluster, v1.ReasonSameDisk}
	if a.Health == b.Health && slices.Index(lasting, b.Reason) < slices.Index(lasting, a.Reason) {
		return b
	}
	return worse(a, b)
}

// BackupSeriesOf returns the series of a BackupTarget or a Volume.
func BackupSeriesOf(v Input, o meta.Object) (all []*v1.BackupSeries) {
	_, isVolume := o.(*v1.Volume)
	v.Snapshot.Where(v1.BackupSeriesKind.Name, v1.BySource, o.Key().String(), func(x meta.Object) {
		if s := x.(*v1.BackupSeries); !isVolume || s.Spec.VolumeUID == o.Meta().UID {
			all = append(all, s)
		}
	})
	return all
}

// HasBackup reports whether a series has a backup that could be restored now.
func HasBackup(v Input, s *v1.BackupSeries) bool {
	return v.AssessReport(s).Health == Healthy && s.Status.Found.Backups > 0
}

// Protects reports whether a series has a backup that could be restored now, even if the data's disk were lost.
func Protects(v Input, s *v1.BackupSeries) bool { return HasBackup(v, s) && !v.SharesFate(s) }

// BackupState returns the state of a series in one word.
func BackupState(v Input, s *v1.BackupSeries) string {
	a := v.AssessSeries(s)
	if a.Health == Healthy && v.SharesFate(s) {
		return v1.ReasonSameDisk
	}
	return cmp.Or(a.Reason, ReasonRestorable)
}

// BackupStalled reports whether a series gets no new backup until somebody or something else acts.
func BackupStalled(v Input, s *v1.BackupSeries) bool {
	return worse(v.assessPlace(s), v.assessWriter(s)).Health >= Degraded
}

// BackupScope says what a healthy target can restore.
func BackupScope(v Input, t *v1.BackupTarget) string {
	omitted := 0
	for _, x := range ObjectsOf[v1.Volume](&v) {
		if x.Status.Made && !t.Spec.Selects(x) {
			omitted++
		}
	}
	var exceptions []string
	if omitted > 0 {
		exceptions = append(exceptions, count(omitted, "volume")+" that the target leaves out")
	}
	services := map[string]bool{}
	for _, d := range LocalDataOf(v) {
		services[d.service] = true
	}
	if len(services) > 0 {
		exceptions = append(exceptions, "the data of "+count(len(services), "service")+" outside of volumes")
	}
	if len(exceptions) > 0 {
		return "the site can be restored, except for " + strings.Join(exceptions, ", and ")
	}
	return "the whole site can be restored"
}

func (v *Input) backupTargetAspects(t *v1.BackupTarget) []Assessment {
	return []Assessment{v.assessTarget(t).in(v1.TopicBackup)}
}

func (v *Input) assessTarget(t *v1.BackupTarget) (worst Assessment) {
	all := BackupSeriesOf(*v, t)
	accepted := t.Status.Conditions.Find(v1.ConditionBackupAccepted)
	observed := t.Status.ObservedGeneration == t.Metadata.Generation
	if observed && accepted.Status == meta.False {
		return ofCondition(Failing, accepted)
	}
	if !observed || len(all) == 0 {
		return assessed(Progressing, ReasonPending, "the leader has not processed it yet")
	}
	affected := 0
	for _, s := range all {
		a := v.AssessSeries(s).Prefixed(s.Spec.Subject() + ": ")
		if a.Health >= Degraded {
			affected++
		}
		worst = moreUrgent(worst, a)
	}
	if affected > 1 {
		worst.Message += fmt.Sprintf(" (%d of %d series have problems)", affected, len(all))
	}
	for _, name := range t.Spec.Volumes {
		if x := Get[v1.Volume](v, name); x == nil || x.Spec.Remote() {
			worst = worse(worst, assessed(Degraded, "VolumeMissing", "spec.volumes names %s, which is no local volume", name))
		}
	}
	if worst.Health >= Degraded { // a site may live with an incomplete target, and that must not hide a failure
		return worst
	}
	return worse(worst, v.AssessCompleteness(t))
}

// AssessCompleteness says whether a restore would lack data that the user has not excluded.
func (v *Input) AssessCompleteness(t *v1.BackupTarget) Assessment {
	return cmp.Or(v.assessSets(t), v.assessHostData(t))
}

// assessSets says whether spec.volumes has only some of the volumes that belong together.
func (v *Input) assessSets(t *v1.BackupTarget) Assessment {
	if len(t.Spec.Volumes) == 0 {
		return Assessment{}
	}
	all, unexcluded := ObjectsOf[v1.Volume](v), v1.BackupTargetSpec{ExcludeVolumes: t.Spec.ExcludeVolumes}
	lookUp := ties.Among(all)
	isLeftOut := func(x *v1.Volume) bool { return unexcluded.Selects(x) && !t.Spec.Selects(x) }
	for _, x := range all {
		if !t.Spec.Selects(x) {
			continue
		}
		set := ties.Belonging(x, lookUp)
		if i := slices.IndexFunc(set, isLeftOut); i >= 0 {
			return assessed(Degraded, ReasonIncomplete, "volume %s belongs with %s, but is in no backup on this target; "+
				"add %s to spec.volumes, or to spec.excludeVolumes if the tasks can do without it",
				set[i].Metadata.Name, x.Metadata.Name, cmp.Or(set[i].Spec.SlotOf, set[i].Metadata.Name))
		}
	}
	return Assessment{}
}

func (v *Input) assessHostData(t *v1.BackupTarget) Assessment {
	lacking := slices.DeleteFunc(LocalDataOf(*v), func(d LocalData) bool { return slices.Contains(t.Spec.ExcludeHostData, d.service) })
	if len(lacking) == 0 {
		return Assessment{}
	}
	a := assessed(Degraded, ReasonIncomplete, "%s; if it needs no backup, add %s to spec.excludeHostData",
		lacking[0].Describe("is in no backup"), lacking[0].service)
	if len(lacking) > 1 {
		a.Message += fmt.Sprintf(" (and %d more)", len(lacking)-1)
	}
	return a
}

// backupSeriesAspects has no topic, since the target reports for all of its series at once.
func (v *Input) backupSeriesAspects(s *v1.BackupSeries) []Assessment {
	return []Assessment{v.AssessSeries(s)}
}

// assessTargetsOf says whether a target fails a volume.
func (v *Input) assessTargetsOf(x *v1.Volume) (worst Assessment) {
	for _, s := range BackupSeriesOf(*v, x) {
		if a := v.AssessBackups(s); a.Health >= Degraded {
			target := meta.Key{Kind: v1.BackupTargetKind.Name, Name: s.Spec.Target}
			worst = worse(worst, a.Prefixed("on backup target "+target.Name+": ").because(target))
		}
	}
	return worst.atMost(Degraded)
}

// AssessSeries adds the backups that are lost, or another cluster's, to the assessment of those that are there.
func (v *Input) AssessSeries(s *v1.BackupSeries) Assessment {
	a := v.AssessBackups(s)
	if HasLostBackups(s) {
		a = moreUrgent(a, ofCondition(Degraded, s.Status.Conditions.Find(ReasonBackupsLost)))
	}
	if finding := OtherClusterFinding(s); finding != "" {
		found := ofCondition(Degraded, s.Status.Conditions.Find(ReasonOtherCluster))
		found.Message = finding
		a = moreUrgent(a, found)
	}
	return a
}

// AssessBackups is Failing if nothing can be restored, and Degraded if the backups are falling behind or are not safe.
func (v *Input) AssessBackups(s *v1.BackupSeries) Assessment {
	writer := v.assessWriter(s)
	if report := v.AssessReport(s); report.Health != Healthy {
		return worse(report, writer)
	}
	c, found := s.Status.Conditions.Find(v1.ConditionBackedUp), &s.Status.Found
	if c.Status == meta.False {
		writer = worse(writer, ofCondition(Degraded, c))
	}
	switch {
	case c.Reason == reasonArchived && found.Backups == 0:
		return ofCondition(Failing, c)
	case writer.Health != Healthy && found.Backups == 0 && found.ForeignTime.IsZero():
		writer.Health = Failing
		return writer.Prefixed("there is no backup: ")
	case writer.Health != Healthy:
		return writer
	case found.Backups == 0 && v.within(c.TransitionTime, time.Hour+startTime):
		return ofCondition(Progressing, c)
	case found.Backups == 0:
		return ofCondition(Degraded, c)
	case v.SharesFate(s) && !v.protectedElsewhere(s):
		return assessed(Degraded, v1.ReasonSameDisk,
			"the backups would be lost with the data, on the same disk of node %s; add a target elsewhere", s.Spec.StoredOn)
	case s.Spec.Digest != s.Status.Digest:
		return assessed(Progressing, "Behind", "the latest changes are not backed up yet")
	}
	return Assessment{}
}

// assessPlace says whether the place of the backups is still in use, and its node is there.
func (v *Input) assessPlace(s *v1.BackupSeries) Assessment {
	target, on := Get[v1.BackupTarget](v, s.Spec.Target), Get[v1.Node](v, s.Spec.StoredOn)
	const formerURL = "FormerURL"
	isExcerpt := s.Spec.URL == "" // as a limited user sees it, who has only the leader's word about the target
	switch {
	case isExcerpt && s.Status.State == formerURL:
		return assessed(Failing, formerURL, "the backups are at a former URL of the target")
	case !isExcerpt && (target == nil || target.Status.URL != s.Spec.URL):
		return assessed(Failing, formerURL, "the backups are at %s, which is no longer the target's URL", s.Spec.URL)
	case s.Spec.StoredOn == "":
	case on == nil:
		return assessed(Failing, "NodeRemoved", "the backups were on node %s, which was removed", s.Spec.StoredOn)
	case on.Status.State == v1.NodeDown:
		return assessed(Failing, ReasonNodeDown, "the backups are on node %s, which is down", s.Spec.StoredOn).
			because(on.Key())
	}
	return Assessment{}
}

// AssessReport says whether the status of a series tells what the target has now.
func (v *Input) AssessReport(s *v1.BackupSeries) Assessment {
	if a := v.assessPlace(s); a.Health != Healthy {
		return a
	}
	node, c := Get[v1.Node](v, s.Spec.Node), s.Status.Conditions.Find(v1.ConditionBackedUp)
	switch {
	case node != nil && node.Status.State == v1.NodeDown:
		return v.assessWriter(s)
	case node == nil, c.Status == "", s.Status.SealedFrom != s.Spec.SealedFrom:
		return assessed(Progressing, ReasonPending, "no node has checked the target yet")
	case c.Reason == v1.ReasonBackupUnavailable:
		return ofCondition(Failing, c)
	}
	return Assessment{}
}

// assessWriter says whether a node is in a position to make backups and to report them.
func (v *Input) assessWriter(s *v1.BackupSeries) Assessment {
	nodes := []string{s.Spec.Node}
	volume := Get[v1.Volume](v, s.Spec.Volume)
	if volume != nil {
		nodes = slices.Insert(nodes, 0, volume.Status.Node)
	}
	for _, name := range nodes {
		switch node := Get[v1.Node](v, name); {
		case name == "":
		case node == nil:
			return assessed(Degraded, "NodeRemoved", "node %s, which made the backups, was removed", name)
		case node.Status.State == v1.NodeDown:
			return assessed(Degraded, ReasonNodeDown, "node %s, which makes the backups, is down", name).because(node.Key())
		}
	}
	if volume != nil && v1.DataMissing(volume) {
		return assessed(Degraded, "DataMissing", "the volume has lost its data").because(volume.Key())
	}
	return Assessment{}
}

// SharesFate reports whether one disk has both the backups and the only copy of their data.
func (v *Input) SharesFate(s *v1.BackupSeries) bool {
	if !s.Status.Found.SameDisk {
		return false
	}
	if volume := Get[v1.Volume](v, s.Spec.Volume); volume != nil {
		return volume.Status.Node == s.Spec.StoredOn
	}
	return !slices.ContainsFunc(ObjectsOf[v1.Node](v), func(n *v1.Node) bool {
		return n.Status.Role == v1.RoleManager && n.Metadata.Name != s.Spec.StoredOn && n.Status.State != v1.NodeDown
	})
}

// protectedElsewhere lets two nodes be each other's target.
func (v *Input) protectedElsewhere(s *v1.BackupSeries) bool {
	return slices.ContainsFunc(ObjectsOf[v1.BackupSeries](v), func(other *v1.BackupSeries) bool {
		return other.Spec.Subject() == s.Spec.Subject() && Protects(*v, other)
	})
}

// NewestOnTarget returns the series with the newest backup to restore a volume from, or nil.
// The last report counts even if its node is gone: the backups are elsewhere, and that is when they are needed.
func (v *Input) NewestOnTarget(x *v1.Volume) (newest *v1.BackupSeries, made time.Time) {
	for _, s := range BackupSeriesOf(*v, x) {
		at := cmp.Or(s.Status.Found.Time, s.Status.Found.ForeignTime)
		if at.After(made) && v.AssessReport(s).Health != Failing {
			newest, made = s, at
		}
	}
	return newest, made
}

// lastProtected returns the time of the newest backup on a target that protects a volume, or the zero time.
func (v *Input) lastProtected(x *v1.Volume) (made time.Time) {
	for _, s := range BackupSeriesOf(*v, x) {
		if Protects(*v, s) && s.Status.Found.Time.After(made) {
			made = s.Status.Found.Time
		}
	}
	return made
}
