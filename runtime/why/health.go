package why

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Health says whether an object needs attention. A greater value is worse.
type Health int

// The values of Health.
const (
	Healthy     Health = iota
	Paused             // held on request, like a cordoned node
	Progressing        // on its way to what was asked for
	Degraded           // works, but not as it should
	Failing            // does not work
)

func (h Health) String() string {
	return [...]string{"Healthy", "Paused", "Progressing", "Degraded", "Failing"}[h]
}

const (
	// settleTime is how long a condition may be false before that is a problem, as it is for a moment after each change.
	settleTime = 30 * time.Second
	// startTime is how long a start, a deletion or a backup may take without any error before that is a problem.
	startTime = 10 * time.Minute
	// expiryWarning is how long before its end a certificate from a Secret is a problem, since only users can replace it.
	expiryWarning = 14 * 24 * time.Hour
)

// Judge returns the health of an object. Explain gives the reason.
func Judge(v Input, o meta.Object) Health {
	switch x := o.(type) {
	case *v1.Task:
		return v.taskHealth(x)
	case *v1.Service:
		return v.serviceHealth(x)
	case *v1.Node:
		return v.nodeHealth(x)
	case *v1.Volume:
		return v.volumeHealth(x)
	case *v1.GitSource, *v1.Bundle, *v1.Set:
		return v.sourceHealth(o)
	case *v1.Job:
		return v.jobHealth(x)
	case *v1.CronJob:
		return v.cronJobHealth(x)
	case *v1.Ingress:
		return max(v.readyHealth(x, v1.IngressReady(x)), degradedIf(v.expiring(x) != ""))
	case *v1.Certificate:
		return v.certificateHealth(x)
	case *v1.FloatingAddress:
		return v.readyHealth(x, x.Status.Conditions.Find(v1.ConditionReady))
	case *v1.Notification:
		return min(v.readyHealth(x, x.Status.Conditions.Find(v1.ConditionReady)), Degraded)
	}
	return Healthy
}

func degradedIf(trouble bool) Health {
	if trouble {
		return Degraded
	}
	return Healthy
}

// within reports whether t is less than d away. A time far ahead comes from a wrong clock, and must not hide a problem.
func (v *Input) within(t time.Time, d time.Duration) bool { return v.Now.Sub(t).Abs() < d }

func (v *Input) readyHealth(o meta.Object, ready meta.Condition) Health {
	switch {
	case ready.Status == meta.True:
		return Healthy
	case v.within(ready.TransitionTime, settleTime), v.within(o.Meta().Created, settleTime):
		return Progressing
	case ready.Status == meta.False:
		return Failing
	}
	return Degraded
}

// startReasons are the reasons of a task that starts as it should.
var startReasons = []string{"", v1.ReasonStarting, v1.ReasonPrepared, v1.ReasonInitializing, v1.ReasonDependency, v1.ReasonUndelivered,
	v1.ReasonImageVolumes}

func (v *Input) taskHealth(t *v1.Task) Health {
	switch st := &t.Status; {
	case st.Phase == v1.TaskComplete:
		return Healthy
	case !t.Metadata.Deleted.IsZero(), v.booting(t):
		return Progressing
	case st.Phase.Terminal(), v.lost(t):
		return Failing
	case st.Ready:
		return degradedIf(v.recentRestarts(t) >= manyRestarts || v.fullDisk(t) != "" || slices.ContainsFunc(v.warnings(t), v.stillMatters))
	case st.Reason == v1.ReasonPullWindow:
		return Paused
	case st.Failures > 0, st.Phase == v1.TaskPreparing && st.Reason == "" && st.Message != "": // the latter retries a pull
		return Failing
	case t.Spec.Node == "" && len(st.Pending) > 0 && !v1.WaitsForPredecessor(t):
		return Failing
	case t.Spec.Node != "" && !slices.Contains(startReasons, st.Reason):
		return Failing
	case v.within(t.Metadata.Created, startTime), v.within(st.StartedAt, startTime):
		return Progressing
	}
	return Degraded
}

// stillMatters reports whether a warning about a running task is a problem now. Events do not expire, and a task may run for years.
func (v *Input) stillMatters(e *v1.Event) bool {
	switch e.Spec.Reason {
	case notEnforced, unmounted: // remarks on the machine and the image, with which the task runs as well as it ever will
		return false
	case serverSilent, filesReplaced: // the node reports their end
		return true
	}
	return v.within(e.Status.Last, restartPeriod)
}

func (v *Input) deletionHealth(o meta.Object) Health {
	return max(Progressing, degradedIf(!v.within(o.Meta().Deleted, startTime)))
}

func (v *Input) serviceHealth(svc *v1.Service) Health {
	if !svc.Metadata.Deleted.IsZero() {
		return v.deletionHealth(svc)
	}
	st, tasks := &svc.Status, v.tasks(v1.ByService, svc.Metadata.Name)
	health, serving := rolloutHealth(svc), false
	for _, t := range tasks {
		health = max(health, v.taskHealth(t))
		serving = serving || t.Status.Ready && !v.lost(t)
	}
	if len(tasks) < st.Desired {
		health = max(health, Progressing)
	}
	if st.Desired > 0 && st.Conditions.Find(v1.ConditionUpdated).Reason == v1.ReasonSourceMissing {
		health = Failing
	}
	_, restarts := v.restarting(tasks)
	blocked := v.blockagesOf(svc, tasks)
	nowhere := svc.Spec.Mode == v1.Global && st.Desired == 0 && st.ObservedGeneration == svc.Metadata.Generation
	health = max(health, degradedIf(restarts >= manyRestarts || len(blocked) > 0 && blocked[0].severity() > 0 || nowhere))
	if serving {
		return min(health, Degraded)
	}
	return health
}

func rolloutHealth(svc *v1.Service) Health {
	switch st, r := &svc.Status, svc.Status.Rollout; {
	case st.ObservedGeneration < svc.Metadata.Generation:
		return Progressing
	case r != nil && r.Phase == v1.RolledBack:
		return degradedIf(svc.Metadata.Annotations[v1.AnnotationAborted] != r.Name())
	case r != nil && r.Failed:
		return Degraded
	case r != nil && r.Phase == v1.RolloutPaused:
		return Paused
	case st.Updated < st.Desired, r != nil && r.Phase == v1.RolloutProgressing:
		return Progressing
	}
	return Healthy
}

func (v *Input) nodeHealth(n *v1.Node) Health {
	switch st := &n.Status; {
	case st.State == v1.NodeDown, v.Node == n.Metadata.Name && len(v.Problems) > 0:
		return Failing
	case st.State == "", st.Conditions.Find(v1.ConditionReady).Reason == v1.ReasonBooting:
		return Progressing
	case st.State != v1.NodeReady, v1.ActiveMachine(n) != "", st.DiskFull != "", len(st.Blocked) > 0, managerTrouble(n) != "", v.unknownTasks(n) != "":
		return Degraded
	case n.Spec.Drain != "" && len(v.tasksOn(n)) > 0:
		return Progressing
	case n.Spec.Unschedulable:
		return Paused
	}
	return Healthy
}

// unknownTasks returns the warning about tasks that a recovered store does not know, or "". Only the answering node tells of its own.
func (v *Input) unknownTasks(n *v1.Node) string {
	for _, w := range v.Warnings {
		if text, ok := strings.CutPrefix(w, "recovered: warning: "); ok && v.Node == n.Metadata.Name {
			return text
		}
	}
	return ""
}

// managerTrouble returns what a manager cannot do although it runs its tasks, or "".
func managerTrouble(n *v1.Node) string {
	if n.Status.Locked {
		return "it is locked, and waits for warrenctl cluster unlock"
	}
	if c := n.Status.Conditions.Find(v1.ConditionBackedUp); c.Status == meta.False && n.Status.Role != v1.RoleWorker {
		return "its backup of the cluster is failing: " + c.Message
	}
	return ""
}

func (v *Input) volumeHealth(x *v1.Volume) Health {
	node, _ := v.object(meta.Key{Kind: v1.NodeKind.Name, Name: x.Status.Node}).(*v1.Node)
	switch st := &x.Status; {
	case x.Spec.Remote(), x.Spec.PerSlot:
		return Healthy
	case v1.StepReason(x) != "":
		return Progressing
	case !x.Metadata.Deleted.IsZero():
		return v.deletionHealth(x)
	case st.Node == "":
		return Healthy
	case node == nil, node.Status.State == v1.NodeDown, v1.DataMissing(x):
		return Failing
	case st.Conditions.Find(v1.ConditionReady).Status == meta.False:
		return v.readyHealth(x, st.Conditions.Find(v1.ConditionReady))
	case v.volumeTrouble(x) != "", st.Move.To != "" && st.Move.Message != "":
		return Degraded
	case st.Move.To != "":
		return Progressing
	}
	return Healthy
}

// volumeTrouble returns what endangers the data of a volume that tasks can use, or "".
func (v *Input) volumeTrouble(x *v1.Volume) string {
	if c := x.Status.Conditions.Find(v1.ConditionFits); c.Status == meta.False && x.Spec.Size > 0 {
		return "it exceeds its size: " + c.Message
	}
	every, last := time.Duration(x.Spec.Backup.Every), x.Status.Backup.Time
	switch c := x.Status.Backup.Conditions.Find(v1.ConditionBackedUp); {
	case every == 0 || !x.Status.Made:
	case c.Reason == v1.ReasonUndelivered && (v.within(c.TransitionTime, startTime) || v.within(last, every+startTime)):
		// The reason stays until the next backup has ended, even if the passphrase has arrived long before.
	case c.Status == meta.False:
		return "its scheduled backup is failing: " + c.Message
	case !last.IsZero() && v.Now.Sub(last) > 2*every+startTime:
		return fmt.Sprintf("its last scheduled backup was %s, and one is due every %s", v.ago(last), x.Spec.Backup.Every)
	}
	return ""
}

func (v *Input) sourceHealth(o meta.Object) Health {
	var state v1.SourceState
	switch x := o.(type) {
	case *v1.GitSource:
		if v1.IsSuspended(x) {
			return Paused
		}
		state = v1.StateOfGitSource(x)
	case *v1.Bundle:
		set, _ := v.object(meta.Key{Kind: v1.SetKind.Name, Name: v1.BundleSetPrefix + x.Metadata.Name}).(*v1.Set)
		if state = v1.StateOfBundle(x, set); state.Applied.Status == "" && (set == nil || set.Spec.Wanted.Number == 0) {
			return Healthy // it has not received a bundle yet
		}
	case *v1.Set:
		if state = v1.StateOfSet(x); x.Metadata.Name == v1.KioskSet {
			state = v1.StateOfKiosk(x, objectsOf[v1.Node](v)...)
		}
	}
	switch {
	case state.Failed:
		return Failing
	case state.Applied.Status == meta.True && state.Healthy.Status == meta.True:
		return Healthy
	}
	return Progressing
}

func (v *Input) jobHealth(j *v1.Job) Health {
	switch result, st := v1.JobResult(j), &j.Status; {
	case result.Type == v1.ConditionComplete:
		return Healthy
	case result.Type == v1.ConditionFailed, st.Conditions.Find(v1.ConditionFailureTarget).Status == meta.True:
		return Failing
	case j.Spec.Suspend:
		return Paused
	case st.Failures > 0, st.Conditions.Find(v1.ConditionJobBlocked).Status == meta.True:
		return Degraded
	}
	stuck := func(t *v1.Task) bool { return !t.Status.Phase.Terminal() && v.taskHealth(t) >= Degraded }
	return max(Progressing, degradedIf(slices.ContainsFunc(v.tasks(v1.ByService, v1.JobService(j.Metadata.Name)), stuck)))
}

func (v *Input) cronJobHealth(c *v1.CronJob) Health {
	if c.Spec.Suspend {
		return Paused
	}
	return max(v.readyHealth(c, c.Status.Conditions.Find(v1.ConditionReady)), degradedIf(v.failedRun(c) != nil))
}

// failedRun returns the job of the last scheduled run if that has failed, or nil.
func (v *Input) failedRun(c *v1.CronJob) *v1.Job {
	j, ok := v.object(meta.Key{Kind: v1.JobKind.Name, Name: v1.RunName(c.Metadata.Name, c.Status.LastScheduleTime)}).(*v1.Job)
	if !ok || v1.JobResult(j).Type != v1.ConditionFailed {
		return nil
	}
	return j
}

func (v *Input) certificateHealth(c *v1.Certificate) Health {
	st := &c.Status
	valid := st.Issued.Serial != "" && st.Issued.NotAfter.After(v.Now)
	switch {
	case len(st.Ingresses) == 0:
		return Healthy
	case !valid && (st.Failure.Reason != "" || !v.within(c.Metadata.Created, startTime)):
		return Failing
	case st.Failure.Reason != "", valid && v.Now.Sub(st.Issued.RenewAt(v.Now)) > time.Hour:
		return Degraded
	case !valid, st.Conditions.Find(v1.ConditionIssuing).Status == meta.True:
		return Progressing
	}
	return Healthy
}

// expiring names a certificate of an Ingress that comes from a Secret and ends soon, or returns "".
func (v *Input) expiring(x *v1.Ingress) string {
	for _, c := range x.Status.Certificates {
		if c.Source.Kind == v1.SecretKind.Name && c.NotAfter.Sub(v.Now) < expiryWarning {
			return fmt.Sprintf("the certificate in secret %s is valid only until %s", c.Source.Name, c.NotAfter.UTC().Format(time.DateOnly))
		}
	}
	return ""
}

// LastBackup returns the time of the newest good backup of a volume that the cluster knows, or the zero time.
func LastBackup(v Input, of *v1.Volume) time.Time {
	_, made := v.newestBackup(of)
	return made
}
