package rollouts

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
)

// AssessStep is health.AssessChange for an object of a plan that was committed.
func AssessStep(in health.Input, plan manifest.Plan, step manifest.Step, o meta.Object) health.Assessment {
	if r, ok := o.(*v1.CustomResource); ok {
		return assessCustom(in, step, r)
	}
	a := health.AssessChange(in, o)
	if c, ok := o.(*v1.CronJob); ok && changesSupplies(plan, step, c) {
		a.Health = min(a.Health, health.Progressing)
	}
	return a
}

// assessCustom needs the definition of the kind. One that announces no condition Ready may be plain data without a controller.
func assessCustom(in health.Input, step manifest.Step, r *v1.CustomResource) health.Assessment {
	a := health.AssessChange(in, r)
	hasReadiness := in.ExpectsReady(r) || health.CustomReady(r).Status != ""
	switch {
	case !hasReadiness && health.IsBehind(r):
		return health.CustomPending
	case !hasReadiness:
		return health.Assessment{}
	case a.Health == health.Healthy && hasEarlierStatus(step, r):
		return progressing("its status is from before the change; its controller has to set status.observedGeneration")
	}
	return a
}

// hasEarlierStatus reports whether a controller that names no generation has written nothing since a change of the spec.
func hasEarlierStatus(step manifest.Step, r *v1.CustomResource) bool {
	old, existed := step.From.(*v1.CustomResource)
	isChanged := existed && meta.SpecChanged(old, step.To)
	return isChanged && r.Status.ObservedGeneration == 0 && reflect.DeepEqual(old.Status, r.Status)
}

// changesSupplies reports whether a plan has changed something that a CronJob uses, and not its spec. Its status may be from before.
func changesSupplies(plan manifest.Plan, own manifest.Step, c *v1.CronJob) bool {
	uses := c.Spec.References()
	return own.From != nil && own.From.Meta().Generation == c.Metadata.Generation && slices.ContainsFunc(plan.Steps, func(step manifest.Step) bool {
		return step.Action != manifest.Unchanged && slices.Contains(uses, step.Key)
	})
}

// Others judges the parts of a plan that are no services. The zero value has nothing to wait for.
type Others struct {
	plan    manifest.Plan
	awaited []manifest.Step // those that are not in effect yet
	sources map[meta.Key]*Deployment
	seen    map[string]bool // the states of sources; a crash loop repeats them, which is no progress
	pending []string
	notes   []string
}

// awaitedKinds are those besides Service whose effect takes time.
var awaitedKinds = []string{v1.JobKind.Name, v1.IngressKind.Name, v1.CronJobKind.Name, v1.FloatingAddressKind.Name,
	v1.UpgradeKind.Name, v1.CustomResourceKind.Name}

// OthersOf returns what warrenctl apply --wait waits for in a plan besides services. proven includes the probation of commits.
func OthersOf(plan manifest.Plan, proven bool) *Others {
	o := &Others{plan: plan, sources: map[meta.Key]*Deployment{}, seen: map[string]bool{}}
	for _, step := range plan.Steps {
		job, isJob := step.To.(*v1.Job)
		source, isSource := step.To.(*v1.GitSource)
		switch {
		case step.Action == manifest.Deleted:
			o.awaited = append(o.awaited, step)
		case isJob && job.Spec.Suspend && v1.JobResult(job).Type == "":
			o.notes = append(o.notes, refName(step.Key)+" is suspended, so it was not waited for")
		case isSource && !v1.IsSuspended(source):
			o.awaited, o.sources[step.Key] = append(o.awaited, step), &Deployment{Source: step.Key, Proven: proven}
		case slices.Contains(awaitedKinds, step.Key.Kind):
			o.awaited = append(o.awaited, step)
		}
	}
	return o
}

// LongestProbation returns how long the wait may see no progress because of the probation of a commit or an upgrade.
func (o *Others) LongestProbation(j *Judge) (longest time.Duration) {
	for _, step := range o.awaited {
		if u, ok := step.To.(*v1.Upgrade); ok {
			longest = max(longest, time.Duration(u.Spec.Probation))
		} else if d := o.sources[step.Key]; d != nil {
			longest = max(longest, d.LongestProbation(j.Input()))
		}
	}
	return longest
}

// Kinds returns those whose objects the Judge has to take in addition.
func (o *Others) Kinds() (kinds []string) {
	for _, step := range o.awaited {
		kinds = append(kinds, step.Key.Kind)
	}
	if slices.Contains(kinds, v1.IngressKind.Name) {
		kinds = append(kinds, v1.SecretKind.Name)
	}
	if slices.Contains(kinds, v1.CustomResourceKind.Name) {
		kinds = append(kinds, v1.CustomResourceDefinitionKind.Name)
	}
	if len(o.sources) > 0 { // for their members
		for _, kind := range health.Kinds() {
			kinds = append(kinds, kind.Name)
		}
	}
	slices.Sort(kinds)
	return slices.DeleteFunc(slices.Compact(kinds), func(kind string) bool { return slices.Contains(Kinds, kind) })
}

// Complete adds the other objects to the verdict of a judge about the services.
func (o *Others) Complete(verdict Verdict, j *Judge) Verdict {
	o.pending = nil
	// What was in effect once is not looked at again, since a job may be deleted soon after its end.
	o.awaited = slices.DeleteFunc(o.awaited, func(step manifest.Step) bool {
		a := o.assess(j, step)
		text := refName(step.Key.Unwrap()) + ": " + a.Message
		switch a.Health {
		case health.Healthy:
			j.OnProgress()
			return true
		case health.Failing:
			verdict.Failures = append(verdict.Failures, &Failure{Message: text, Cause: step.Key})
		default:
			o.pending = append(o.pending, text)
		}
		return false
	})
	if len(o.awaited) > 0 {
		verdict.IsDone, verdict.Recheck = false, reassessInterval
	}
	return verdict
}

func (o *Others) assess(j *Judge, step manifest.Step) health.Assessment {
	now, exists := j.snapshot.Get(step.Key)
	job, isJob := now.(*v1.Job)
	switch {
	case step.Action == manifest.Deleted && exists && now.Meta().UID == step.From.Meta().UID:
		return progressing("it is still being deleted")
	case step.Action == manifest.Deleted:
		return health.Assessment{}
	case !exists:
		return failing("it was deleted")
	case o.sources[step.Key] != nil:
		return o.assessSource(j, step.Key)
	}
	if j.best.Improved(now) {
		j.OnProgress()
	}
	if !isJob {
		return AssessStep(j.Input(), o.plan, step, now)
	}
	switch result := v1.JobResult(job); result.Type {
	case v1.ConditionComplete:
		return health.Assessment{}
	case v1.ConditionFailed:
		return failing("it has failed: " + result.Message)
	}
	blocked := job.Status.Conditions.Find(v1.ConditionJobBlocked)
	return progressing(cmp.Or(blocked.Message, "it is not complete"))
}

func (o *Others) assessSource(j *Judge, key meta.Key) health.Assessment {
	a := o.sources[key].Assess(j.Input())
	a.Message = cmp.Or(a.Message, "the leader has not processed it yet")
	if state := key.Name + " " + a.Message; !o.seen[state] {
		o.seen[state] = true
		j.OnProgress()
	}
	return a
}

// Pending says what the last verdict still waited for.
func (o *Others) Pending() []string { return o.pending }

// Notes name the objects that are not waited for, although their effect takes time.
func (o *Others) Notes() []string { return o.notes }
