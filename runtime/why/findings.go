package why

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Finding is an object that is not Healthy.
type Finding struct {
	Key    meta.Key
	Health Health
}

// judged are the kinds of Findings, causes before their effects. A task is judged with its service or job.
var judged = []*meta.Kind{v1.NodeKind, v1.VolumeKind, v1.GitSourceKind, v1.BundleKind, v1.SetKind, v1.ServiceKind, v1.JobKind, v1.CronJobKind,
	v1.CertificateKind, v1.IngressKind, v1.FloatingAddressKind, v1.NotificationKind}

// Findings returns the objects that are not Healthy, the worst first.
func Findings(v Input) (all []Finding) {
	kiosk := meta.Key{Kind: v1.SetKind.Name, Name: v1.KioskSet}
	set, _ := v.object(kiosk).(*v1.Set)
	kioskFailed := v1.StateOfKiosk(set, objectsOf[v1.Node](&v)...).Failed
	if kioskFailed { // the node's readiness check repeats that
		v.Problems = slices.DeleteFunc(slices.Clone(v.Problems), func(p string) bool { return strings.HasPrefix(p, "manifests: ") })
	}
	superseded := v.supersededRuns()
	add := func(o meta.Object) bool {
		if set, ok := o.(*v1.Set); ok && HasSource(set) || superseded[o.Key()] { // its source or a later run stands for it
			return true
		}
		if c, ok := o.(*v1.CronJob); ok && !c.Spec.Suspend && c.Status.Conditions.Find(v1.ConditionReady).Status == meta.True {
			return true // a failed run is a finding of its own
		}
		if h := Judge(v, o); h != Healthy {
			all = append(all, Finding{o.Key(), h})
		}
		return true
	}
	for _, k := range judged {
		v.Snapshot.Each(k.Name, add)
	}
	if set == nil && kioskFailed { // a directory that was never read has no set
		all = append(all, Finding{kiosk, Failing})
	}
	slices.SortStableFunc(all, func(a, b Finding) int { return int(b.Health - a.Health) })
	return all
}

// HasSource reports whether a set belongs to a GitSource or a Bundle.
func HasSource(set *v1.Set) bool {
	return set.Metadata.Owner.Kind == v1.GitSourceKind.Name || set.Metadata.Owner.Kind == v1.BundleKind.Name
}

// supersededRuns returns the finished jobs of CronJobs after which another one has finished, even one that was not kept.
func (v *Input) supersededRuns() map[meta.Key]bool {
	out, latest := map[meta.Key]bool{}, map[string]*v1.Job{}
	for _, j := range objectsOf[v1.Job](v) {
		cron := j.Metadata.Labels[v1.CronJobLabel]
		switch was := latest[cron]; {
		case cron == "" || !j.Status.Finished():
		case was == nil:
			latest[cron] = j
		case was.Metadata.UID <= j.Metadata.UID:
			out[was.Key()], latest[cron] = true, j
		default:
			out[j.Key()] = true
		}
	}
	for name, j := range latest {
		c, ok := v.object(meta.Key{Kind: v1.CronJobKind.Name, Name: name}).(*v1.CronJob)
		if ok && c.Status.LastSuccessfulTime.After(v1.JobResult(j).TransitionTime) {
			out[j.Key()] = true
		}
	}
	return out
}
