package sites

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

// stake is what becomes of the data on the nodes that are to be wiped.
type stake struct {
	targets []string // get a last backup
	foreign []string // get none, since they had the backups of another cluster first
	notes   []string
	// lost says, for each thing of which no current copy would be left, why. losses has these texts in order.
	lost   map[string]string
	losses []string
}

// hint says how to go on in spite of the losses.
func (s stake) hint() string {
	return ctl.When(len(s.foreign) > 0, "--no-backup, if the box was approved as the wrong site; or ") +
		"save it first; or --" + resource.LoseVolumesFlag + ", which gives it up"
}

func hasNode(boxes []relaylogin.RetiringBox, node string) bool {
	return slices.ContainsFunc(boxes, func(b relaylogin.RetiringBox) bool { return b.Node == node })
}

func (r *retirement) isLive(node string) bool { return hasNode(r.live, node) }

// assess finds the losses. With a request, only the backups that have answered it count; without, those that could.
func (r *retirement) assess(objects []meta.Object, request string) stake {
	in := resource.InputOf(r.Program, control.NewSnapshot(v1.Kinds, objects, 0))
	s := stake{lost: map[string]string{}}
	volumes, series := resource.All[*v1.Volume](objects), resource.All[*v1.BackupSeries](objects)
	r.chooseTargets(&s, resource.All[*v1.BackupTarget](objects), series)
	need := func(subject, name string) {
		if gap := r.gapIn(in, series, s, subject, request); gap != "" {
			s.lost[subject] = name + " " + gap
		}
	}
	switching := map[string]string{} // to their standbys, in the drain
	for _, v := range volumes {
		_, hasStandby := v.Status.Standby.CopyTime(r.Now())
		switch {
		case !v.Status.Made || !r.isLive(v.Status.Node):
		case r.only != "" && hasStandby:
			switching["volume/"+v.Metadata.Name] = fmt.Sprintf("the standby of volume/%s has not taken over, and may lack "+
				"the last writes; first: warrenctl --context %s node drain %s", v.Metadata.Name, r.site, r.only)
		default:
			need("volume/"+v.Metadata.Name, fmt.Sprintf("volume/%s on node/%s", v.Metadata.Name, v.Status.Node))
		}
		own := resource.Find[*v1.Node](objects, v.Status.Node)
		isAway := own == nil || own.Status.State == v1.NodeDown && !hasNode(r.wiped, v.Status.Node) || v1.DataMissing(v)
		if hasStandby && isAway && r.isLive(v.Status.Standby.Node) {
			s.lost["standby/"+v.Metadata.Name] = fmt.Sprintf("the standby on node/%s may be the last copy of volume/%s",
				v.Status.Standby.Node, v.Metadata.Name)
		}
	}
	if r.only == "" {
		need("state", "the state of the cluster")
	}
	for _, x := range series {
		switch {
		case r.only == "" && x.Spec.Content == v1.BackupOfImages:
			need(x.Spec.Subject(), "the copy of the imported images")
		case r.only != "" && r.isLive(x.Spec.StoredOn):
			s.lost["backuptarget/"+x.Spec.Target] = fmt.Sprintf("backuptarget/%s keeps its backups on node/%s", x.Spec.Target, r.only)
		}
	}
	for _, kept := range v1.AllKept(resource.All[*v1.Node](objects), volumes) {
		if r.isLive(kept.Node.Metadata.Name) && kept.Form != v1.KeptSnapshots {
			s.lost[kept.Place()] = "the kept data " + kept.Place() + " belongs to no volume, and gets no backup"
		}
	}
	for _, box := range r.live {
		for _, d := range health.LocalDataOn(in, box.Node) {
			s.lost[d.Describe("")] = d.Describe("is in no backup")
		}
	}
	if willDrain := len(s.lost) == 0 && request == ""; !willDrain {
		maps.Copy(s.lost, switching)
	}
	for _, subject := range meta.SortedKeys(s.lost) {
		s.losses = append(s.losses, s.lost[subject])
	}
	return s
}

// chooseTargets leaves out a target that had the backups of another cluster first. That is the mark of a box that was
// approved as the wrong shop, whose last backup would look like the newest of the real one.
func (r *retirement) chooseTargets(s *stake, all []*v1.BackupTarget, series []*v1.BackupSeries) {
	if r.only != "" || r.c.Bool("no-backup") {
		return
	}
	for _, t := range all {
		name := t.Metadata.Name
		isForeign := func(x *v1.BackupSeries) bool { return x.Spec.Target == name && health.OtherClusterFinding(x) != "" }
		if slices.ContainsFunc(series, isForeign) {
			s.notes = append(s.notes, fmt.Sprintf("backuptarget/%s had the backups of another cluster first, and gets no last "+
				"backup; if it is this site's own: warrenctl --context %s backup run %[1]s --accept-loss", name, r.site))
			s.foreign = append(s.foreign, name)
			continue
		}
		s.targets = append(s.targets, name)
		s.notes = append(s.notes, fmt.Sprintf("backuptarget/%s will get a last backup, once the tasks have stopped", name))
	}
}

// gapIn says why no target will have the last state of a subject, or returns "". Only servers count, since a directory
// may be wiped, or leave with its box.
func (r *retirement) gapIn(in health.Input, all []*v1.BackupSeries, plan stake, subject, request string) string {
	gap := "is not backed up to a target on S3 or SFTP"
	switch {
	case r.only != "":
		return "has no copy on another node"
	case r.c.Bool("no-backup"):
		return "gets no last backup"
	}
	isOnServer := func(s *v1.BackupSeries) bool { return s.Spec.Subject() == subject && s.Spec.StoredOn == "" }
	for _, s := range all {
		if isOnServer(s) && slices.Contains(plan.foreign, s.Spec.Target) {
			gap = fmt.Sprintf("gets no last backup, since backuptarget/%s had the backups of another cluster first", s.Spec.Target)
		}
	}
	for _, s := range all {
		if !isOnServer(s) || !slices.Contains(plan.targets, s.Spec.Target) {
			continue
		}
		hasSucceeded := s.Status.Conditions.Find(v1.ConditionBackedUp).Status == meta.True && health.HasBackup(in, s)
		if request == "" || hasAnswered(s, request) && hasSucceeded {
			return ""
		}
		gap = fmt.Sprintf("has no last backup on backuptarget/%s: %s", s.Spec.Target, why.DescribeBackups(in, s))
	}
	return gap
}

// hasAnswered allows for a node that is about to reboot, which adds a prefix to the requests of its series.
func hasAnswered(s *v1.BackupSeries, request string) bool {
	return strings.HasSuffix(s.Status.Request, request)
}

// backUp asks targets for a backup, and returns when each series has answered that request, or never will.
func (r *retirement) backUp(ctx context.Context, targets []string) (request string, _ error) {
	request = rand.Text()
	if len(targets) == 0 {
		return request, nil
	}
	for _, name := range targets {
		if err := resource.Annotate(ctx, r.store, meta.Key{Kind: v1.BackupTargetKind.Name, Name: name}, v1.AnnotationBackupAt, request); err != nil {
			return "", err
		}
	}
	r.Note("making the last backup")
	shown := map[string]bool{}
	kinds := r.store.Only(v1.BackupTargetKind.Name, v1.BackupSeriesKind.Name, v1.VolumeKind.Name, v1.NodeKind.Name)
	err := resource.WatchInput(r.Program, ctx, kinds, func(in health.Input) error {
		isDone := true
		for _, name := range targets {
			o, _ := in.Snapshot.Get(meta.Key{Kind: v1.BackupTargetKind.Name, Name: name})
			t, exists := o.(*v1.BackupTarget)
			if !exists || t.Metadata.Annotations[v1.AnnotationBackupAt] != request {
				return fmt.Errorf("backuptarget/%s was deleted, or asked for another backup", name)
			}
			isDone = isDone && t.Status.Request == request
			for _, s := range health.BackupSeriesOf(in, t) {
				isDone = isDone && (hasAnswered(s, request) || !r.willAnswer(in, s, request))
				if hasAnswered(s, request) && !shown[s.Metadata.Name] {
					shown[s.Metadata.Name] = true
					r.Note("%s on %s: %s", s.Spec.Subject(), name, ctl.Sanitize(why.DescribeBackups(in, s)))
				}
			}
		}
		if isDone {
			return resource.ErrDone
		}
		return nil
	})
	if errors.Is(err, resource.ErrDone) {
		return request, nil
	}
	return "", err
}

// willAnswer reports whether a series has got a request, and its node is in a position to carry that out.
func (r *retirement) willAnswer(in health.Input, s *v1.BackupSeries, request string) bool {
	if o, exists := in.Snapshot.Get(meta.Key{Kind: v1.VolumeKind.Name, Name: s.Spec.Volume}); exists {
		st := o.(*v1.Volume).Status
		isLeaving := st.Move.Phase != "" && st.Move.Phase != v1.MoveCopying
		if isLeaving || st.Step.Turn != 0 || !r.isLive(st.Node) {
			return false
		}
	}
	return strings.HasSuffix(s.Spec.Request, request) && !health.BackupStalled(in, s)
}
