package kubernetes

import (
	"cmp"
	"slices"
	"strconv"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// weightKeys are the annotations that order hooks, for Helm and for Argo CD.
var weightKeys = []string{"helm.sh/hook-weight", "argocd.argoproj.io/sync-wave"}

// phase says when a hook runs, compared with the other objects of its release.
type phase int

const (
	beforeRelease phase = iota
	// withRelease is also for Helm's post hooks: without --wait they start at once, and pods may need them to get ready.
	withRelease
	afterRelease
)

func phaseOf(j *v1.Job) phase {
	switch {
	case isHookFor(j, "pre-install", "pre-upgrade", "PreSync"):
		return beforeRelease
	case isHookFor(j, "PostSync"):
		return afterRelease
	}
	return withRelease
}

// hookJob is a Job that is a hook.
type hookJob struct {
	*workload
	phase  phase
	weight int
}

// orderHooks makes the workloads wait for the hooks that go before them, and each hook for the earlier ones.
func (c *converter) orderHooks() {
	var hooks []hookJob
	var others []*workload
	for _, w := range c.pods {
		if j, ok := w.object.(*v1.Job); ok && j.Metadata.Annotations[annotationHook] != "" {
			// Like Helm, this takes what is no number for 0.
			weight, _ := strconv.Atoi(cmp.Or(text(w.document.annotations(), weightKeys[0]), text(w.document.annotations(), weightKeys[1])))
			hooks = append(hooks, hookJob{w, phaseOf(j), weight})
		} else {
			others = append(others, w)
		}
	}
	slices.SortStableFunc(hooks, func(a, b hookJob) int {
		return cmp.Or(cmp.Compare(a.phase, b.phase), cmp.Compare(a.weight, b.weight), cmp.Compare(a.name, b.name))
	})
	for i, h := range hooks {
		for _, later := range hooks[i+1:] {
			c.await(later.workload, h.workload)
		}
		for _, w := range others {
			if h.phase == beforeRelease {
				c.await(w, h.workload)
			} else if h.phase == afterRelease && isAwaitable(w.object) {
				c.await(h.workload, w)
			}
		}
	}
}

// isAwaitable reports whether a workload ever gets ready or completes.
func isAwaitable(o meta.Object) bool {
	if s, ok := o.(*v1.Service); ok {
		return *cmp.Or(s.Spec.Replicas, new(1)) > 0 && cmp.Or(s.Spec.Restart.Policy, v1.RestartAlways) == v1.RestartAlways
	}
	j, ok := o.(*v1.Job)
	return ok && !j.Spec.Suspend
}

// await makes a workload depend on another, if they are of one release.
func (c *converter) await(w, first *workload) {
	a, b := w.release(), first.release()
	isOtherRelease := a != "" && b != "" && a != b
	if isOtherRelease || w.namespace != first.namespace {
		return
	}
	on, all := v1.Dependency{Service: first.object.Key().Name}, dependenciesOf(w.object)
	if first.kind == "Job" {
		on = v1.Dependency{Job: on.Service}
	}
	if len(*all) <= v1.MaxDependencies {
		*all = append(*all, on)
		if c.at = w.document; len(*all) > v1.MaxDependencies {
			c.refuse(w.node, "metadata", "would wait for more than %d objects because of hooks; tell the releases apart by the "+
				"label app.kubernetes.io/instance", v1.MaxDependencies)
		}
	}
}

// release returns the release of Helm that the labels of a workload name, or "".
func (w *workload) release() string {
	const key = "app.kubernetes.io/instance"
	own := w.object.Meta().Labels
	return cmp.Or(own[key], w.labels[key], own["release"], w.labels["release"])
}

// dependenciesOf returns the field of a Service, Job or CronJob.
func dependenciesOf(o meta.Object) *[]v1.Dependency {
	switch o := o.(type) {
	case *v1.Job:
		return &o.Spec.DependsOn
	case *v1.CronJob:
		return &o.Spec.JobTemplate.DependsOn
	}
	return &o.(*v1.Service).Spec.DependsOn
}

// skipUpgradeHooks lets an installation start without waiting for the hooks that go only before an upgrade. These may
// need what it installs, such as the database.
func (k *keeper) skipUpgradeHooks(all []meta.Object) {
	for _, o := range all {
		j, ok := o.(*v1.Job)
		isOnlyForUpgrades := ok && isHookFor(j, "pre-upgrade") && !precedesInstallation(j)
		if !isOnlyForUpgrades || !k.isOfInstallation(j, all) {
			continue
		}
		for _, other := range all {
			hook, isJob := other.(*v1.Job)
			isLaterHook := isJob && hook.Metadata.Annotations[annotationHook] != "" && !precedesInstallation(hook)
			if originOf(other).name != "" && waitsFor(other, j) && !isLaterHook {
				on := dependenciesOf(other)
				*on = slices.DeleteFunc(*on, func(d v1.Dependency) bool { return d.Job == j.Metadata.Name })
			}
		}
	}
}

func precedesInstallation(j *v1.Job) bool { return isHookFor(j, "pre-install", "PreSync") }

// isOfInstallation reports whether none of the services and CronJobs that would wait for a hook exists, or whether
// its job has started together with them, and has not failed.
func (k *keeper) isOfInstallation(j *v1.Job, all []meta.Object) bool {
	stored, hasRun := k.get(v1.JobKind.Name, j.Metadata.Name).(*v1.Job)
	hasRun = hasRun && stored.Status.FailedRun == ""
	return !slices.ContainsFunc(all, func(o meta.Object) bool {
		if o.Key().Kind == v1.JobKind.Name || !waitsFor(o, j) {
			return false
		}
		running := k.get(o.Key().Kind, o.Key().Name)
		return running != nil && (!hasRun || waitsFor(running, j))
	})
}

func waitsFor(o meta.Object, j *v1.Job) bool {
	return slices.ContainsFunc(v1.DependenciesOf(o), func(d v1.Dependency) bool { return d.Job == j.Metadata.Name })
}
