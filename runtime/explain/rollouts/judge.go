// Package rollouts restarts services, finds those whose tags have moved, and judges whether a change is in effect. The
// command line and the HTTP API both rest on it, so that they cannot disagree.
//
// The package is not for users, and may change in any release.
package rollouts

import (
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// Kinds are those whose objects a Judge needs.
var Kinds = []string{v1.ServiceKind.Name, v1.TaskKind.Name, v1.NodeKind.Name, v1.VolumeKind.Name, v1.JobKind.Name,
	v1.ClusterKind.Name}

// Judge says when services are up to date. health.AssessChange decides that; the judge adds only what the cluster cannot
// know: which change its caller has made, and how long it has seen the tasks run. It is not safe for concurrent use.
type Judge struct {
	// Keys are the services.
	Keys []meta.Key
	// OnProgress is called after progress.
	OnProgress func()

	now      func() time.Time
	began    time.Time
	snapshot *control.Snapshot
	listed   bool // the first list was processed
	// oldTemplates are the templates before a restart. It has begun when a service has another one.
	oldTemplates map[meta.Key]string
	restarted    []meta.Key             // the services that are restarted after a rollback
	inPlace      []meta.Key             // the services that are started or restarted in place
	uptimes      map[string]uptime      // of ready tasks, by name
	ended        map[meta.Key]time.Time // when a commit first showed that a task has ended
	heldSince    map[meta.Key]time.Time // since when a service lacks nothing but a port
	best         BestProgress
	expect       expectation
	proof        *proof // nil unless the probation has to end
}

// NewJudge returns a judge for the services among keys. lookUp returns a Secret or Config, or nil. It may be nil.
func NewJudge(keys []meta.Key, now func() time.Time, lookUp func(meta.Key) meta.Object) *Judge {
	j := &Judge{
		OnProgress:   func() {},
		now:          now,
		began:        time.Now(),
		snapshot:     control.NewSnapshot(v1.Kinds, nil, 0),
		oldTemplates: map[meta.Key]string{},
		uptimes:      map[string]uptime{},
		ended:        map[meta.Key]time.Time{},
		heldSince:    map[meta.Key]time.Time{},
		best:         BestProgress{},
		expect: expectation{
			lookUp: lookUp, written: map[meta.Key]meta.Object{}, templates: map[meta.Key]string{}, reloaded: map[meta.Key]time.Time{},
		},
	}
	for _, key := range keys {
		j.add(key)
	}
	return j
}

func (j *Judge) add(key meta.Key) {
	if key.Kind == v1.ServiceKind.Name && !slices.Contains(j.Keys, key) {
		j.Keys = append(j.Keys, key)
	}
}

// TakeAll processes a list of the objects of Kinds.
func (j *Judge) TakeAll(objects []meta.Object) {
	for _, o := range objects {
		j.trackProgress(o)
	}
	j.snapshot = control.NewSnapshot(v1.Kinds, objects, 0)
	if j.proof != nil && !j.listed { // only now is the length of the probation known
		j.OnProgress()
	}
	j.listed = true
}

// TakeCommit processes the changes of a commit.
func (j *Judge) TakeCommit(changes []store.Change) {
	for _, c := range changes {
		j.trackProgress(c.Object)
		if t, ok := c.Object.(*v1.Task); ok && t.Status.Phase.Terminal() && j.ended[c.Key].IsZero() {
			j.ended[c.Key] = time.Now()
		}
	}
	j.snapshot = j.snapshot.With(store.Batch{Changes: changes})
}

// HasListed reports whether TakeAll was called. Until then, all services seem to be deleted.
func (j *Judge) HasListed() bool { return j.listed }

// Input returns what the judge knows of the cluster, which need not include Secrets.
func (j *Judge) Input() health.Input {
	return health.Input{Snapshot: j.snapshot, Now: j.now(), WithoutSecrets: true}
}

// trackProgress compares an object with its version in the snapshot.
func (j *Judge) trackProgress(o meta.Object) {
	switch x := o.(type) {
	case *v1.Service:
		if slices.Contains(j.Keys, x.Key()) && j.best.Improved(x) {
			j.OnProgress()
		}
	case *v1.Task:
		if was, ok := j.snapshot.Get(x.Key()); ok && was.(*v1.Task).Status.Initialized < x.Status.Initialized {
			j.OnProgress() // another init container has exited
		}
		j.trackUptime(x)
	}
}

// Service returns a service as the command judges it, or nil.
func (j *Judge) Service(key meta.Key) *v1.Service {
	o, ok := j.snapshot.Get(key)
	if !ok {
		return nil
	}
	return j.asRestarted(j.asStartedInPlace(o.(*v1.Service)))
}

// TasksOf returns the tasks of a service, sorted by name.
func (j *Judge) TasksOf(service string) (tasks []*v1.Task) {
	j.snapshot.Where(v1.TaskKind.Name, v1.ByService, service, func(o meta.Object) { tasks = append(tasks, o.(*v1.Task)) })
	return tasks
}

// assess returns the state of the command's change of a service.
func (j *Judge) assess(s *v1.Service) health.Assessment {
	pending := health.Assessment{Health: health.Progressing, Message: "the leader has not processed the change yet"}
	if !j.IsObserved(s) {
		return pending
	}
	a := health.AssessChange(j.Input(), s)
	if t := j.lackingHostPath(s); t != nil && a.Health == health.Progressing {
		return health.Assessment{Health: health.Failing, Message: t.Metadata.Name + " " + health.DescribeProblem(t), Cause: t.Key()}
	}
	if a.Health == health.Healthy && (!j.isCounted(s) || j.missesRestart(s)) {
		return pending
	}
	if stopping := j.lastTasks(s); a.Health == health.Healthy && len(stopping) > 0 {
		return health.Assessment{Health: health.Progressing, Message: stopping[0].Metadata.Name + " has not stopped yet"}
	}
	if a.Health == health.Healthy {
		return j.assessPorts(s)
	}
	return a
}

// lastTasks returns the tasks that a service which is scaled to 0 still has on nodes that are up.
// The next command may rely on their end. They are no part of the service's health, which can roll a source back.
func (j *Judge) lastTasks(s *v1.Service) []*v1.Task {
	if s.Status.Desired > 0 {
		return nil
	}
	return slices.DeleteFunc(j.TasksOf(s.Metadata.Name), func(t *v1.Task) bool {
		n, ok := j.snapshot.Get(meta.Key{Kind: v1.NodeKind.Name, Name: t.Spec.Node})
		return !ok || n.(*v1.Node).Status.State == v1.NodeDown || t.Status.Phase.Terminal()
	})
}

// isCounted reports whether the counts in the status have caught up with the tasks, for the next command to read.
func (j *Judge) isCounted(s *v1.Service) bool {
	st, complete := &s.Status, 0
	for _, t := range j.TasksOf(s.Metadata.Name) {
		if t.Status.Phase == v1.TaskComplete {
			complete++
		}
	}
	counted := st.Ready+complete >= st.Desired && st.Updated >= st.Desired && st.Tasks <= st.Desired
	return counted || health.Census(j.Input(), s).Away > 0
}

// IsObserved reports whether the status belongs to the latest spec.
func (j *Judge) IsObserved(s *v1.Service) bool {
	old, restarted := j.oldTemplates[s.Key()]
	// A service that can make no task gets no new template either, and its status says why.
	isBlocked := s.Status.Desired > 0 && s.Status.Conditions.Find(v1.ConditionUpdated).Reason == v1.ReasonSourceMissing
	seesRestart := !restarted || isBlocked || v1.WantedTemplate(s) != old
	return s.Status.ObservedGeneration >= s.Metadata.Generation && seesRestart && v1.ObservesSources(s, j.expect.source)
}

// refName returns a name like service/web.
func refName(key meta.Key) string { return strings.ToLower(key.Kind) + "/" + key.Name }
