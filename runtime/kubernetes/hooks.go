package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// annotationHook tells KeepNames the events for which a Job is a hook, separated by commas.
const annotationHook = "kubernetes.warren.io/hook"

// annotationHookConfigs is the digest of the ConfigMaps in the files that a hook uses, such as its scripts.
const annotationHookConfigs = "kubernetes.warren.io/hook-configs"

const helmHook = "helm.sh/hook"

// The annotations that make an object a hook of Helm or Argo CD, and their events.
var (
	hookKeys      = []string{helmHook, "argocd.argoproj.io/hook"}
	installHooks  = []string{"pre-install", "post-install"}
	upgradeHooks  = []string{"pre-upgrade", "post-upgrade", "PreSync", "Sync", "PostSync"}
	testHooks     = []string{"test", "test-success", "test-failure"}
	rollbackHooks = []string{"pre-rollback", "post-rollback"}
	otherHooks    = []string{"pre-delete", "post-delete", "SyncFail", "PreDelete", "PostDelete"}
)

func (d document) annotations() *yaml.Node {
	return manifest.Child(manifest.Child(d.node, "metadata"), "annotations")
}

func (d document) generateName() string {
	return text(manifest.Child(d.node, "metadata"), "generateName")
}

// hooks returns the events in some annotations of a document.
func (d document) hooks(keys ...string) (events []string) {
	for _, key := range keys {
		list := text(d.annotations(), key)
		if key == helmHook { // Helm ignores the case, and Argo CD does not
			list = strings.ToLower(list)
		}
		events = append(events, strings.Fields(strings.ReplaceAll(list, ",", " "))...)
	}
	return events
}

func hasAny(events, wanted []string) bool {
	return slices.ContainsFunc(events, func(e string) bool { return slices.Contains(wanted, e) })
}

// leavesOut reports, with a warning, whether a document is only for events that never happen here.
func (c *converter) leavesOut(d document) bool {
	events, never := d.hooks(hookKeys...), testHooks
	if d.kind == "Job" || d.kind == "Pod" {
		never = slices.Concat(testHooks, rollbackHooks, otherHooks)
	}
	mayHappen := func(e string) bool { return !slices.Contains(never, e) }
	if len(events) == 0 || slices.ContainsFunc(events, mayHappen) {
		return false
	}
	if hasAny(events, rollbackHooks) {
		c.refuse(d.annotations(), "metadata.annotations", "a rollback would go ahead without this hook; remove it, and where "+
			"the earlier version needs its work, see warrenctl help migrations")
		return true
	}
	c.warn(d.annotations(), "metadata.annotations", "the %s is left out: hooks for %s never run here",
		d.kind, strings.Join(events, ", "))
	return true
}

// markHook marks a job that runs when something is deployed, and refuses any other hook.
func (c *converter) markHook(d document, j *v1.Job) {
	for _, key := range hookKeys {
		n, path := manifest.Child(d.annotations(), key), "metadata.annotations."+key
		switch events := d.hooks(key); {
		case len(events) == 0:
		case hasAny(events, installHooks) || hasAny(events, upgradeHooks):
			j.Metadata.Annotate(annotationHook, strings.Join(events, ","))
		default:
			c.refuse(n, path, "%q has no equivalent here, and the job would run at once; leave the job out, "+
				"as helm template --no-hooks does", n.Value)
		}
	}
	switch {
	case j.Metadata.Annotations[annotationHook] == "":
	case runsAtUpgrades(j):
		if digest := c.configDigest(j); digest != "" {
			j.Metadata.Annotate(annotationHookConfigs, digest)
		}
	case j.Spec.TTLSecondsAfterFinished != nil:
		j.Spec.TTLSecondsAfterFinished = nil
		c.warn(d.node, "spec.ttlSecondsAfterFinished", "has no effect here: without its job, "+
			"this hook for the installation would run again at the next apply")
	}
}

func runsAtUpgrades(j *v1.Job) bool {
	return isHookFor(j, upgradeHooks...)
}

func isHookFor(j *v1.Job, events ...string) bool {
	return hasAny(strings.Split(j.Metadata.Annotations[annotationHook], ","), events)
}

// configDigest returns annotationHookConfigs for a job, or "". A digest of Secrets would let readers test guesses.
func (c *converter) configDigest(j *v1.Job) string {
	var sums []byte
	for _, key := range j.Spec.References() {
		if config, ok := c.data[key].(*v1.Config); ok {
			if c.configSums[key] == nil {
				sum := sha256.Sum256(fmt.Appendf(nil, "%+q %+q", config.Spec.Data, config.Spec.BinaryData))
				c.configSums[key] = sum[:]
			}
			sums = append(sums, c.configSums[key]...)
		}
	}
	if sums == nil {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(sums))
}

// nameHooks chooses the jobs for the hooks among some objects, and makes the others wait for those.
func (k *keeper) nameHooks(all []meta.Object) {
	renamed := map[string]string{}
	for _, o := range all {
		if j, ok := o.(*v1.Job); ok && isConverted(j) && j.Metadata.Annotations[annotationHook] != "" {
			written := j.Metadata.Name
			k.nameHook(j)
			renamed[written] = j.Metadata.Name
		}
	}
	for i, o := range all {
		for n, on := range v1.DependenciesOf(o) {
			if name := renamed[on.Job]; name != "" {
				all[i] = all[i].Clone()
				v1.DependenciesOf(all[i])[n].Job = name
			}
		}
	}
}

// nameHook chooses the job for a hook. Helm deletes the job of the last release, but here that is the only record
// that it has run. So a hook that has changed becomes another job.
func (k *keeper) nameHook(j *v1.Job) {
	earlier := k.jobsFrom(originOf(j))
	if len(earlier) == 0 {
		return
	}
	same := slices.IndexFunc(earlier, func(e *v1.Job) bool { return runsTheSame(e, j) && hasSameConfigs(e, j) })
	switch latest := earlier[0]; {
	case same >= 0:
		j.Metadata.Name = earlier[same].Metadata.Name
	case latest.Status.FailedRun != "" && !runsTheSame(latest, j): // the correction starts it over
		j.Metadata.Name = latest.Metadata.Name
	case runsAtUpgrades(j):
		written := j.Metadata.Name
		j.Metadata.Name = withHash(written, v1.JobRun(j)+j.Metadata.Annotations[annotationHookConfigs], v1.MaxJobName)
		for k.get(v1.JobKind.Name, j.Metadata.Name) != nil { // by a job that was corrected since
			j.Metadata.Name = withHash(written, j.Metadata.Name, v1.MaxJobName)
		}
		k.notes = append(k.notes, fmt.Sprintf("the hook %s has changed, and is now %s", originOf(j), refName(j)))
	case v1.JobResult(latest).Type == v1.ConditionComplete:
		j.Metadata.Name, j.Spec = latest.Metadata.Name, latest.Spec
		k.notes = append(k.notes, refName(j)+" stays as it is: it is a hook for the installation, and has completed")
	}
}

// jobsFrom returns the jobs of the cluster that have an origin, newest first.
func (k *keeper) jobsFrom(from origin) (jobs []*v1.Job) {
	all, _, err := store.ListRaw(k.ctx, k.in, v1.JobKind.Name)
	if err != nil {
		k.failed = err
		return nil
	}
	for _, raw := range all {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			k.failed = fmt.Errorf("read %s: %w", raw.Key, err)
			return nil
		}
		if originOf(o) == from {
			jobs = append(jobs, o.(*v1.Job))
		}
	}
	slices.SortFunc(jobs, func(a, b *v1.Job) int { return cmp.Compare(b.Metadata.UID, a.Metadata.UID) })
	return jobs
}

// hasSameConfigs reports whether no change of a hook's ConfigMaps is known. A job may have no digest of them.
func hasSameConfigs(stored, j *v1.Job) bool {
	was, is := stored.Metadata.Annotations[annotationHookConfigs], j.Metadata.Annotations[annotationHookConfigs]
	return was == "" || is == "" || was == is
}

// runsTheSame reports whether a job differs from a stored one only in what may change.
func runsTheSame(stored, j *v1.Job) bool {
	wanted := j.Clone()
	projects.Complete(stored, wanted)
	wanted.SetDefaults()
	var changes meta.Problems
	v1.JobKind.CheckImmutable(&v1.Job{Spec: stored.Spec}, wanted, &changes)
	return len(changes.List) == 0
}
