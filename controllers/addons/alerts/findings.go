package alerts

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// subject is something that can fail.
type subject struct {
	topic v1.Topic
	about meta.Key
}

func subjectOf(a v1.Alert) subject { return subject{a.Topic, a.About} }

func compareSubjects(a, b subject) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.about.Kind, b.about.Kind), cmp.Compare(a.about.Name, b.about.Name))
}

// findings are the subjects that are not healthy. One that has not failed either is undecided, like a running update.
type findings map[subject]health.Assessment

func (found findings) failing() (n int) {
	for _, f := range found {
		if f.Failed() {
			n++
		}
	}
	return n
}

const (
	// An assessment reads every task, so the pause between two grows with their number.
	minPause     = time.Second
	pausePerTask = 500 * time.Microsecond
	maxPause     = 5 * time.Second

	// Time alone turns a start into a failure within seconds, and makes a backup or a certificate overdue within hours.
	recheckProgress = 5 * time.Second
	recheckDates    = 10 * time.Minute
)

// assess reports what has changed, unless it has just done so, and requests the next run.
func (r *run) assess() {
	c, now := r.Memory.of(r.of), r.tx.Now()
	if wait := c.nextAssessment.Sub(now); wait > 0 && wait <= maxPause {
		r.tx.RequeueAfter(wait)
		return
	}
	var pause time.Duration
	r.tx.Each(v1.TaskKind.Name, func(meta.Object) { pause += pausePerTask })
	c.nextAssessment = now.Add(min(max(pause, minPause), maxPause))
	r.Memory.triggered = false

	found, recheck := findings{}, recheckDates
	for _, f := range health.Findings(health.InputOf(r.tx)) {
		for _, a := range f.Aspects {
			if a.Topic == "" || !r.wants(a.Topic) {
				continue
			}
			s := subject{a.Topic, f.Key}
			found[s] = withOffender(s, a)
			if a.Health == health.Progressing {
				recheck = recheckProgress
			}
		}
	}
	for _, t := range control.List[v1.Trial](r.tx) {
		if a := health.AssessTrial(health.InputOf(r.tx), t); a.Failed() && r.wants(a.Topic) {
			found[subject{a.Topic, t.Key()}] = a
		}
	}
	r.tx.RequeueAfter(recheck)
	r.tx.RequeueAfter(r.report(found))
}

func (r *run) wants(t v1.Topic) bool {
	return len(r.of.Spec.Topics) == 0 || slices.Contains(r.of.Spec.Topics, t)
}

// ReasonDeleted is the reason of a recovery whose object was not repaired, but no longer exists.
const ReasonDeleted = "Deleted"

var recovered = map[v1.Topic]string{
	v1.TopicRollout:     "its update is complete",
	v1.TopicService:     "it serves again",
	v1.TopicIngress:     "it serves again",
	v1.TopicVolume:      "it can be used again",
	v1.TopicLogs:        "all nodes send their logs again",
	v1.TopicJob:         "its latest run has not failed",
	v1.TopicNode:        "it is ready again",
	v1.TopicBackup:      "its backups no longer fail",
	v1.TopicDisk:        "there is room again",
	v1.TopicCertificate: "its certificates are in order",
	v1.TopicCustom:      "its controller no longer reports a failure",
}

// recovery says how a subject that has failed for a reason is now.
func (r *run) recovery(s subject, reason string) health.Assessment {
	if reason == health.ReasonFenceLifted {
		return health.Assessment{Reason: "Recovered", Message: "the notice has ended, which does not mean that the fence is back"}
	}
	o, exists := health.InputOf(r.tx).Snapshot.Get(s.about)
	if !exists || !o.Meta().Deleted.IsZero() {
		return health.Assessment{Reason: ReasonDeleted, Message: "it no longer exists"}
	}
	a := health.Assessment{Reason: "Recovered", Message: recovered[s.topic]}
	if reason == health.ReasonRequirementMissing {
		a.Message = "nothing that it needs is missing any more"
		return a
	}
	if reason == policy.ReasonCrashing {
		a.Message = "it no longer crashes"
		return a
	}
	if s.topic == v1.TopicService {
		if svc, ok := o.(*v1.Service); !ok {
			a.Message = "none of its services is down any more"
		} else if svc.Status.Desired == 0 {
			a.Message = "it is scaled to 0"
		}
		return a
	}
	switch o := o.(type) {
	case *v1.GitSource:
		a.Revision = o.Status.Applied
		a.Message = fmt.Sprintf("commit %s of %s runs: %s", v1.ShortCommit(a.Revision), o.Status.Author, o.Status.Subject)
	case *v1.Bundle:
		set, _ := control.Get[v1.Set](r.tx, v1.BundleSetPrefix+o.Metadata.Name)
		a.Revision = v1.StateOfBundle(o, set).Revision
		a.Message = "bundle " + a.Revision + " runs"
	case *v1.Set:
		a.Revision = o.Status.Applied.Name
		a.Message = o.Status.Applied.Title + " run"
	case *v1.Service:
		if rollout := o.Status.Rollout; rollout != nil {
			a.Revision = strconv.FormatInt(rollout.Revision, 10)
			if rollout.Phase == v1.RolledBack {
				a.Message = "its update was rolled back on request"
			}
		}
	case *v1.Node:
		if reason == v1.ReasonShortage || reason == v1.ReasonDiskLow {
			a.Message = "the shortage is over"
		} else if reason == health.ReasonRebootLate || reason == health.ReasonDrainStalled {
			a.Message = "its maintenance is no longer held off"
		} else if s.topic == v1.TopicDisk && o.Status.Conditions.Find(v1.ConditionDiskFault).Status == meta.False {
			a.Message = "it can write to its disk again"
		}
	case *v1.Volume:
		if s.topic == v1.TopicVolume && o.Status.Standby.OnTime() {
			a.Message = "it can be used, and its standby is up to date"
		}
	case *v1.Upgrade:
		a.Revision = o.Status.Attempt
		a.Message = fmt.Sprintf("it is %s: %s", o.Status.Phase, health.DescribeUpgrade(health.InputOf(r.tx), o))
	case *v1.Certificate:
		a.Message = o.Spec.Host + " has a new certificate"
		if len(o.Status.Ingresses) == 0 {
			a.Message = "no Ingress asks for it any more"
		}
	}
	return a
}
