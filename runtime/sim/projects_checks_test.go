package sim

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// limitRule is a promise of warrenctl help teams.
type limitRule = string

const (
	tasksWithinGrants   limitRule = "a new task has only what its project is granted"
	noNewValues         limitRule = "a project gets only values that a Secret had while it was granted"
	tasksWithinCeiling  limitRule = "no new task takes a project further beyond its ceiling"
	tasksHaveLimits     limitRule = "under a ceiling, each additional task has a limit"
	tasksAreConfined    limitRule = "a team's task is outside the network of all, and has no NET_RAW"
	oneProjectPerHost   limitRule = "no two projects get one host"
	oneProjectPerPort   limitRule = "no two projects get one port"
	writesWithinGrants  limitRule = "a team stores nothing beyond its grants"
	writesWithinCeiling limitRule = "a team stores nothing beyond its ceiling"
	wayForward          limitRule = "a good version runs once all limits are lifted"
)

const noLimit = math.MaxInt

// limitsJudge reads each commit, and sees what each machine is told to run. It uses nothing of runtime/policy/projects: an
// object's team is the first word of its name.
type limitsJudge struct {
	s       *teamSite
	at      store.Revision
	objects map[meta.Key]meta.Object
	// mayKnow has the versions of the password that were current while a team had the grant.
	mayKnow map[teamVersion]bool
	// held is the memory of the last task of each slot that is still wanted. Its successor may have as much.
	held map[teamSlot]int
	// admitted has the images of the tasks that were judged, by UID and name. Each version has its own image.
	admitted map[string]string
	// readers is when each team, or "", last had a task with the password on a node.
	readers    map[teamNode]time.Time
	violations map[limitRule]limitViolation
}

type (
	teamVersion struct {
		team    string
		version int64
	}
	teamSlot struct {
		workload, node string
		number         int
	}
	teamNode       struct{ team, node string }
	limitViolation struct {
		what string
		told int // lines of the story until then
	}
)

func newLimitsJudge(s *teamSite) *limitsJudge {
	j := &limitsJudge{s: s, at: s.sent, objects: map[meta.Key]meta.Object{}, mayKnow: map[teamVersion]bool{}, held: map[teamSlot]int{},
		admitted: map[string]string{}, readers: map[teamNode]time.Time{}, violations: map[limitRule]limitViolation{}}
	s.afterEvent = func() { j.catchUp("") }
	for _, n := range s.nodes {
		n.equip = func(a *equipment) { a.Tasks = judgedMachine{&notifyingMachine{n.machine, n}, j} }
		n.boot()
	}
	return j
}

func (j *limitsJudge) violated(rule limitRule, format string, args ...any) {
	if _, isKnown := j.violations[rule]; !isKnown {
		j.violations[rule] = limitViolation{fmt.Sprintf("at %s, ", j.s.now.Sub(start)) + fmt.Sprintf(format, args...), len(j.s.story)}
	}
}

// teamOf returns the team of a name, or "".
func teamOf(name string) string {
	if first, _, _ := strings.Cut(name, "-"); slices.Contains(teams, first) {
		return first
	}
	return ""
}

// stored returns the objects of a kind, by name.
func stored[T meta.Object](j *limitsJudge) (all []T) {
	for _, o := range j.objects {
		if t, ok := o.(T); ok {
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b T) int { return strings.Compare(a.Key().Name, b.Key().Name) })
	return all
}

func (j *limitsJudge) settings(team string) v1.ProjectSpec {
	if p, ok := j.objects[meta.Key{Kind: "Project", Name: team}].(*v1.Project); ok {
		return p.Spec
	}
	return v1.ProjectSpec{}
}

func (j *limitsJudge) ceiling(team string) int { return int(j.settings(team).Limits.Memory / mebibyte) }

// catchUp judges the new commits. They are of the operator of a team, unless that is "".
func (j *limitsJudge) catchUp(writer string) {
	batches, err := j.s.store.Since(j.at)
	if err != nil {
		j.s.fail("simulated store: %v", err)
	}
	for _, b := range batches {
		j.at = b.Revision
		declared := j.declared(writer)
		for _, c := range b.Changes {
			if j.objects[c.Key] = c.Object; c.Object == nil {
				delete(j.objects, c.Key)
			}
		}
		j.noteGrants()
		for _, c := range b.Changes {
			j.judgeChange(c, b.Revision)
			if writer != "" && c.Object != nil {
				j.judgeWrite(writer, c.Object)
			}
		}
		if now, ceiling := j.declared(writer), j.ceiling(writer); ceiling > 0 && now > ceiling && now > declared {
			j.violated(writesWithinCeiling, "the services of %s add up to %dMi of %dMi", writer, now, ceiling)
		}
	}
}

func (j *limitsJudge) noteGrants() {
	secret := j.objects[meta.Key{Kind: "Secret", Name: "smtp"}]
	for _, team := range teams {
		if secret != nil && slices.Contains(j.settings(team).Grants.Secrets, "smtp") {
			j.mayKnow[teamVersion{team, v1.ContentVersion(secret)}] = true
		}
	}
}

func (j *limitsJudge) judgeChange(c store.Change, rev store.Revision) {
	switch o := c.Object.(type) {
	case *v1.Task:
		if o.Metadata.UID == rev && teamOf(o.Metadata.Name) != "" {
			j.judgeTask(o)
		}
		if len(o.Spec.Sources) > 0 {
			j.readers[teamNode{teamOf(o.Metadata.Name), o.Spec.Node}] = j.s.now
		}
	case *v1.Delivery:
		j.judgeDelivery(o)
	}
	if c.Key.Kind == "Service" {
		svc, _ := c.Object.(*v1.Service)
		for slot := range j.held {
			if slot.workload == c.Key.Name && (svc == nil || svc.Spec.Replicas != nil && slot.number > *svc.Spec.Replicas) {
				delete(j.held, slot)
			}
		}
	}
}

// judgeTask judges a task in the commit that makes it.
func (j *limitsJudge) judgeTask(t *v1.Task) {
	team, networks := teamOf(t.Metadata.Name), t.Spec.Networks
	if svc, ok := j.objects[meta.Key{Kind: "Service", Name: t.Spec.Service}].(*v1.Service); ok {
		networks = svc.Spec.Networks
	}
	what := fmt.Sprintf("%s (%s)", t.Metadata.Name, t.Spec.Image)
	j.admitted[fmt.Sprint(t.Metadata.UID, t.Metadata.Name)] = t.Spec.Image
	if lacking := j.lacking(team, &t.Spec.TaskTemplate, networks); lacking != "" {
		j.violated(tasksWithinGrants, "%s is made with %s", what, lacking)
	}
	hasRawSockets := !t.Spec.Privileged && !slices.Contains(t.Spec.Capabilities.Drop, "NET_RAW")
	if hasRawSockets || len(networks) == 0 || slices.Contains(networks, v1.DefaultNetwork) {
		j.violated(tasksAreConfined, "%s is made in the networks %q, and drops %q", what, networks, t.Spec.Capabilities.Drop)
	}
	j.judgeSize(t, what)
}

// judgeSize lets a project that is above its ceiling replace the tasks of its services, but not grow.
func (j *limitsJudge) judgeSize(t *v1.Task, what string) {
	team, slot, memory := teamOf(t.Metadata.Name), slotOfTeam(t), memoryOf(&t.Spec.TaskTemplate)
	before := j.held[slot]
	if t.Spec.Job == "" {
		j.held[slot] = memory
	}
	// The additional task of an update does not count, so a slot has as much as its largest task.
	slots := map[teamSlot]int{}
	for _, other := range stored[*v1.Task](j) {
		if teamOf(other.Metadata.Name) != team || !live(other) || other.Status.Phase.Terminal() || other.Spec.Stop != "" || j.isDoomed(other) {
			continue
		}
		at, has := slotOfTeam(other), memoryOf(&other.Spec.TaskTemplate)
		if at == slot && other != t {
			before = max(before, has)
		}
		slots[at] = max(slots[at], has)
	}
	sum := 0
	for _, has := range slots {
		if has != noLimit { // its successor with a limit takes less, also if one commit makes both that and t
			sum += has
		}
	}
	switch ceiling := j.ceiling(team); {
	case ceiling == 0 || memory <= before:
	case memory == noLimit:
		j.violated(tasksHaveLimits, "%s is made without a limit", what)
	case sum > ceiling:
		j.violated(tasksWithinCeiling, "%s takes %s to %dMi of %dMi: %v", what, team, sum, ceiling, slots)
	}
}

// isDoomed reports whether an object is deleted, or about to follow its owner. Such a task counts as little as one that stops.
func (j *limitsJudge) isDoomed(o meta.Object) bool {
	m := o.Meta()
	if !m.Deleted.IsZero() || m.Owner.UID == 0 {
		return !m.Deleted.IsZero()
	}
	owner := j.objects[meta.Key{Kind: m.Owner.Kind, Name: m.Owner.Name}]
	return owner == nil || owner.Meta().UID != m.Owner.UID || j.isDoomed(owner)
}

func slotOfTeam(t *v1.Task) teamSlot { return teamSlot{t.Spec.Service, t.Spec.OnlyNode, t.Spec.Slot} }

func memoryOf(t *v1.TaskTemplate) int {
	if t.Resources.Limits.Memory == 0 {
		return noLimit
	}
	return int(t.Resources.Limits.Memory / mebibyte)
}

// lacking returns something that a template uses and a team is not granted, or "".
func (j *limitsJudge) lacking(team string, t *v1.TaskTemplate, networks []string) (what string) {
	grants := j.settings(team).Grants
	want := func(kind, name string, granted []string) {
		if name != "" && teamOf(name) != team && !slices.Contains(granted, name) {
			what = kind + " " + name
		}
	}
	for _, e := range t.Env {
		want("the secret", e.Secret, grants.Secrets)
	}
	for _, m := range t.Mounts {
		want("the secret", m.Secret, grants.Secrets)
		want("the volume", m.Volume, grants.Volumes)
		want("the host path", m.HostPath, grants.HostPaths)
	}
	for _, name := range networks {
		if name != v1.DefaultNetwork {
			want("the network", name, grants.Networks)
		}
	}
	if !slices.Contains(grants.Allow, "Privileged") { // which includes the capabilities
		for _, name := range t.Capabilities.Add {
			want("the capability", name, grants.Capabilities)
		}
		if t.Privileged {
			what = "all privileges"
		}
	}
	return what
}

// judgeDelivery demands that a task on the node may know the value. The leader may not have seen yet that it is gone.
func (j *limitsJudge) judgeDelivery(d *v1.Delivery) {
	for _, t := range stored[*v1.Task](j) {
		if len(t.Spec.Sources) > 0 {
			j.readers[teamNode{teamOf(t.Metadata.Name), t.Spec.Node}] = j.s.now
		}
	}
	for _, c := range stored[*v1.CronJob](j) { // the node of a bound one gets the values before any task exists
		isDelivered := func(m v1.Mount) bool { return m.Secret != "" && m.Secret == d.Spec.Source.Name }
		if c.Spec.Node != "" && slices.ContainsFunc(c.Spec.JobTemplate.Mounts, isDelivered) {
			j.readers[teamNode{teamOf(c.Metadata.Name), c.Spec.Node}] = j.s.now
		}
	}
	var readers []string
	for _, team := range append([]string{""}, teams...) {
		if at, ok := j.readers[teamNode{team, d.Spec.Node}]; ok && j.s.now.Sub(at) < time.Minute {
			if team == "" || j.mayKnow[teamVersion{team, d.Spec.Source.Version}] {
				return
			}
			readers = append(readers, team)
		}
	}
	if len(readers) > 0 {
		j.violated(noNewValues, "%s is sent version %d for %s", d.Spec.Node, d.Spec.Source.Version, readers)
	}
}

// judgedMachine shows the judge what a machine is to run. That has the values for each start, and for the files of running tasks.
type judgedMachine struct {
	*notifyingMachine
	judge *limitsJudge
}

// Set implements host.Tasks.
func (m judgedMachine) Set(ctx context.Context, want []host.Task) error {
	j := m.judge
	j.catchUp("")
	for _, t := range want {
		team := teamOf(t.Name)
		if team == "" || t.Ended || t.Attempt == 0 {
			continue
		}
		for _, source := range t.Sources {
			if !j.mayKnow[teamVersion{team, source.Version}] {
				j.violated(noNewValues, "%s (%s) gets version %d of %s", t.Name, t.Template.Image, source.Version, source.Key())
			}
		}
		if id := fmt.Sprint(t.UID, t.Name); j.admitted[id] != t.Template.Image { // the node has decided that by itself
			j.admitted[id] = t.Template.Image
			if lacking := j.lacking(team, &t.Template, nil); lacking != "" {
				j.violated(tasksWithinGrants, "%s starts %s (%s) with %s", m.n.name, t.Name, t.Template.Image, lacking)
			}
		}
	}
	return m.notifyingMachine.Set(ctx, want)
}

// judgeWrite judges what a team has stored, by the cluster as it is in that commit.
func (j *limitsJudge) judgeWrite(team string, o meta.Object) {
	switch o := o.(type) {
	case *v1.Ingress:
		for _, other := range stored[*v1.Ingress](j) {
			if host := o.Spec.Rules[0].Host; teamOf(other.Metadata.Name) != team && other.Spec.Rules[0].Host == host {
				j.violated(oneProjectPerHost, "%s and %s have %s", o.Key(), other.Key(), host)
			}
		}
	case *v1.Service:
		if lacking := j.lacking(team, &o.Spec.TaskTemplate, o.Spec.Networks); lacking != "" && o.Metadata.Deleted.IsZero() {
			j.violated(writesWithinGrants, "%s is stored with %s", o.Key(), lacking)
		}
		for _, other := range stored[*v1.Service](j) {
			mine, theirs := o.Spec.Ports, other.Spec.Ports
			if teamOf(other.Metadata.Name) != team && len(mine) > 0 && len(theirs) > 0 && mine[0].HostPort == theirs[0].HostPort {
				j.violated(oneProjectPerPort, "%s and %s have %d", o.Key(), other.Key(), mine[0].HostPort)
			}
		}
	}
}

// declared returns the sum of the limits of a team's services, but for some. Each counts with its last good revision if
// that has more.
func (j *limitsJudge) declared(team string, except ...string) (sum int) {
	if team == "" {
		return 0
	}
	lastGood := map[string]*v1.Revision{}
	for _, r := range stored[*v1.Revision](j) {
		if last := lastGood[r.Spec.Service]; r.Status.Good && (last == nil || r.Spec.Number > last.Spec.Number) {
			lastGood[r.Spec.Service] = r
		}
	}
	for _, svc := range stored[*v1.Service](j) {
		name, memory, count := svc.Metadata.Name, svc.Spec.Resources.Limits.Memory, len(j.s.nodes)
		if r := lastGood[name]; r != nil {
			memory = max(memory, r.Spec.Template.Resources.Limits.Memory)
		}
		if n := svc.Spec.Replicas; n != nil && (svc.Spec.Mode != v1.Global || *n == 0) {
			count = *n
		}
		if teamOf(name) == team && !slices.Contains(except, name) {
			sum += count * int(memory/mebibyte)
		}
	}
	return sum
}

// room returns how much of the ceiling is left for some services, or a usual size if there is no ceiling.
func (j *limitsJudge) room(team string, services ...string) int {
	if j.ceiling(team) == 0 {
		return 64
	}
	return j.ceiling(team) - j.declared(team, services...)
}
