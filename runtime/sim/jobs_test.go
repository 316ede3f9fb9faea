package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// ledger follows every commit, and keeps its own count of what the tasks of jobs have done.
type ledger struct {
	w     *Cluster
	read  store.Revision
	jobs  map[string]*v1.Job
	tasks map[string]*v1.Task
	// succeeded has the numbers of the tasks that were seen complete before their job had counted them, by job and UID.
	succeeded map[string]map[int]bool
	starts    map[string]int // processes, by job
}

// watchJobs gives tasks of jobs the behavior that their arguments name: a duration, and an exit code or "sometimes".
func watchJobs(w *Cluster) *ledger {
	l := &ledger{w: w, read: w.Revision(), jobs: map[string]*v1.Job{}, tasks: map[string]*v1.Task{}, succeeded: map[string]map[int]bool{},
		starts: map[string]int{}}
	for _, n := range w.nodes {
		before := n.machine.Behavior
		n.machine.Behavior = func(t host.Task) (b fake.Behavior) {
			if before != nil {
				b = before(t)
			}
			job, ok := v1.JobOfService(t.Service)
			if !ok || t.Within != "" {
				return b
			}
			if t.Attempt > 0 {
				l.starts[job]++
			}
			b.Lives, _ = time.ParseDuration(t.Template.Args[0])
			if how := t.Template.Args[1]; how == "1" || how == "sometimes" && w.chance(300) {
				b.ExitCode = 1
			}
			return b
		}
	}
	return l
}

func simJob(name, lasts, exits string, change func(*v1.JobSpec)) *v1.Job {
	j := meta.New[v1.Job](name)
	j.Spec.Image, j.Spec.Args = "hello:1", []string{lasts, exits}
	if change != nil {
		change(&j.Spec)
	}
	return j
}

func number(n int) *int { return &n }

func (l *ledger) put(o meta.Object) {
	l.w.mustCommit(store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
}

// run advances the time, and checks the commits.
func (l *ledger) run(d time.Duration) error {
	for end := l.w.now.Add(d); l.w.now.Before(end); {
		if err := l.w.Run(min(time.Second, end.Sub(l.w.now))); err != nil {
			return err
		}
		batches, err := l.w.store.Since(l.read)
		if err != nil {
			return err
		}
		for _, b := range batches {
			l.read = b.Revision
			l.commit(b)
		}
	}
	return l.w.err
}

func (l *ledger) commit(b store.Batch) {
	var changed, created []*v1.Job
	for _, c := range b.Changes {
		if t, ok := c.Object.(*v1.Task); ok && t.Spec.Job != "" {
			j := l.jobs[t.Spec.Job]
			if j != nil && j.Metadata.UID != t.Metadata.Owner.UID {
				j = nil
			}
			if j != nil && t.Metadata.UID == int64(b.Revision) {
				created = append(created, j)
			}
			if l.tasks[c.Key.Name] = t; j != nil && t.Status.Phase == v1.TaskComplete && slices.Contains(j.Status.Uncounted, t.Spec.Slot) {
				l.succeeded[idOf(j)][t.Spec.Slot] = true
			}
		} else if c.Key.Kind == "Task" {
			delete(l.tasks, c.Key.Name)
		}
	}
	for _, c := range b.Changes {
		if j, ok := c.Object.(*v1.Job); ok {
			if old := l.jobs[c.Key.Name]; old == nil || old.Metadata.UID != j.Metadata.UID {
				l.succeeded[idOf(j)] = map[int]bool{}
			} else if old.Status.FailedRun != "" && old.Status.FailedRun != v1.JobRun(j) { // it starts over
				if !j.Status.Finished() {
					clear(l.succeeded[idOf(j)])
				}
			} else if old.Status.Finished() && (v1.JobResult(old) != v1.JobResult(j) || old.Status.Count != j.Status.Count) {
				l.w.fail("%s had finished, and has changed: %+v", j.Key(), j.Status)
			}
			l.jobs[c.Key.Name], changed = j, append(changed, j)
		} else if c.Key.Kind == "Job" {
			delete(l.jobs, c.Key.Name)
		}
	}
	for _, j := range changed {
		l.checkCount(j)
	}
	for _, j := range created {
		l.checkParallelism(j)
	}
}

func idOf(j *v1.Job) string { return fmt.Sprint(j.Metadata.Name, "@", j.Metadata.UID) }

// checkCount checks that each success is counted once, or is still to be counted.
func (l *ledger) checkCount(j *v1.Job) {
	counted := 0
	for n := range l.succeeded[idOf(j)] {
		if !slices.Contains(j.Status.Uncounted, n) {
			counted++
		}
	}
	if j.Status.Succeeded != counted {
		l.w.fail("%s has counted %d successes, and there were %d", j.Key(), j.Status.Succeeded, counted)
	}
	if c := j.Spec.Completions; c != nil && counted > *c {
		l.w.fail("%s needs %d successes, and has %d", j.Key(), *c, counted)
	}
	if v1.JobResult(j).Type == v1.ConditionComplete && counted < j.Spec.Wanted() {
		l.w.fail("%s is complete with %d successes", j.Key(), counted)
	}
}

// checkParallelism checks the tasks of a job that has just got another one.
func (l *ledger) checkParallelism(j *v1.Job) {
	going := 0
	for _, t := range l.tasks {
		if t.Spec.Job == j.Metadata.Name && t.Metadata.Owner.UID == j.Metadata.UID && live(t) && !t.Status.Phase.Terminal() {
			going++
		}
	}
	if going > *j.Spec.Parallelism || j.Spec.Suspend || j.Status.Finished() {
		l.w.fail("%s has %d tasks, with parallelism %d, suspend %t and the status %+v", j.Key(), going, *j.Spec.Parallelism, j.Spec.Suspend, j.Status)
	}
}

// TestJobs runs jobs beside a service while everything fails.
func TestJobs(t *testing.T) {
	var complete atomic.Int64
	n := lives(t, func(seed uint64) error {
		w := Random(seed)
		watchWriters(w)
		l := watchJobs(w)
		err := l.chaos(3 * time.Minute)
		for _, j := range l.jobs {
			complete.Add(int64(j.Status.Succeeded))
		}
		return err
	})
	if n > 1 && complete.Load() < int64(n) {
		t.Errorf("only %d tasks have succeeded", complete.Load())
	}
}

func (l *ledger) chaos(span time.Duration) error {
	w := l.w
	nas := meta.New[v1.Volume]("nas")
	nas.Spec.Driver, nas.Spec.Source = v1.DriverNFS, "nas:/a"
	l.put(nas)
	l.put(Service("j0", "hello:1", 2, withPort))
	w.chaos = true
	for end := w.now.Add(span); w.now.Before(end); {
		if w.chance(450) && w.managers.quorate() {
			l.userAction()
		} else {
			scenario{w}.fault()
		}
		if err := l.run(w.upTo(4 * time.Second)); err != nil {
			return err
		}
	}
	w.chaos = false
	w.uncordonAll()
	if err := l.run(2 * time.Minute); err != nil {
		return err
	}
	for _, name := range meta.SortedKeys(l.jobs) {
		l.change(name, func(s *v1.JobSpec) { s.Suspend, s.Parallelism = false, number(2) })
	}
	for end := w.now.Add(20 * time.Minute); ; {
		if err := l.run(10 * time.Second); err != nil {
			return err
		}
		if err := l.finished(); err == nil {
			break
		} else if w.now.After(end) {
			return fmt.Errorf("seed %d: %w", w.Seed, err)
		}
	}
	return nil
}

func (l *ledger) change(name string, change func(*v1.JobSpec)) {
	if o, err := l.w.store.Get(context.Background(), meta.Key{Kind: "Job", Name: name}); err == nil && o.Meta().Deleted.IsZero() {
		j := o.Clone().(*v1.Job)
		change(&j.Spec)
		l.put(j)
	}
}

func (l *ledger) userAction() {
	w := l.w
	key := meta.Key{Kind: "Job", Name: fmt.Sprintf("j%d", w.rng.IntN(3))}
	_, err := w.store.Get(context.Background(), key)
	switch {
	case err != nil:
		l.put(simJob(key.Name, fmt.Sprint(1+w.rng.IntN(8), "s"), "sometimes", l.randomize))
	case w.chance(100):
		w.mustCommit(store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
	case w.chance(300):
		l.change(key.Name, func(s *v1.JobSpec) { s.Suspend, s.Parallelism = w.chance(300), number(w.rng.IntN(4)) })
	case w.chance(300):
		scenario{w}.setNodeSpec(w.rng.IntN(len(w.nodes)), []v1.NodeSpec{{}, {}, {}, gentle, force}[w.rng.IntN(5)])
	default:
		scenario{w}.deleteTask()
	}
}

func (l *ledger) randomize(s *v1.JobSpec) {
	w, second := l.w, meta.Duration(time.Second)
	s.Parallelism, s.BackoffLimit, s.Restart.Delay = number(1+w.rng.IntN(3)), number(w.rng.IntN(20)), &second
	s.Restart.MaxDelay, s.Restart.Policy = &second, []v1.RestartPolicy{"", v1.RestartOnFailure}[w.rng.IntN(2)]
	s.NodeLoss = []*v1.NodeLoss{nil, {}, {Action: v1.Keep}}[w.rng.IntN(3)]
	if w.chance(800) {
		s.Completions = number(1 + w.rng.IntN(12))
	}
	if w.chance(150) {
		s.ActiveDeadlineSeconds = 20
	}
	if w.chance(300) {
		s.Networks = []string{"back"}
	}
	if w.chance(200) {
		s.Sidecars = []v1.Container{{Name: "side", Command: []string{"side"}}}
	}
	if w.chance(200) {
		s.Mounts = []v1.Mount{{Path: "/a", Volume: "nas"}}
	}
}

// finished returns what is wrong after all faults: all jobs have finished, and their tasks hold nothing.
func (l *ledger) finished() error {
	for _, name := range meta.SortedKeys(l.jobs) {
		if j := l.jobs[name]; !j.Status.Finished() || len(j.Metadata.Finalizers) > 0 || l.w.check.vips[v1.JobService(name)] != nil {
			return fmt.Errorf("%s has not finished: %+v %v", j.Key(), j.Status, j.Metadata.Finalizers)
		}
	}
	for _, name := range meta.SortedKeys(l.tasks) {
		t := l.tasks[name]
		if !live(t) || !t.Status.Phase.Terminal() || l.jobs[t.Spec.Job] == nil || len(t.Metadata.Finalizers) != 1 {
			return fmt.Errorf("%s is left: %+v %+v", t.Key(), t.Metadata, t.Status)
		}
	}
	for _, n := range l.w.nodes {
		for _, name := range n.machine.Names() {
			if s, _ := n.machine.Container(name); strings.Contains(name, ".") && (s.PID != 0 || s.Address.IsValid()) {
				return fmt.Errorf("%s on %s still has a process or an address: %+v", name, n.name, s)
			}
		}
	}
	return nil
}

func calm(t *testing.T, nodes int) (*ledger, func(time.Duration)) {
	w := New(Config{Seed: 1, Nodes: nodes, Lag: 50 * time.Millisecond, StepTime: 300 * time.Millisecond})
	l := watchJobs(w)
	run := func(d time.Duration) {
		t.Helper()
		if err := l.run(d); err != nil {
			t.Fatal(err)
		}
	}
	run(5 * time.Second)
	return l, run
}

func (l *ledger) want(t *testing.T, job, summary string, starts int) {
	t.Helper()
	if j := l.jobs[job]; v1.JobSummary(j) != summary || l.starts[job] != starts {
		t.Fatalf("job %s is %s after %d starts, want %s after %d: %+v", job, v1.JobSummary(j), l.starts[job], summary, starts, j.Status)
	}
}

func (l *ledger) nodeOf(task string) int {
	return slices.Index(l.w.nodes, l.w.byName[l.tasks[task].Spec.Node])
}

// Retries come after 10, 20 and 40 seconds with either policy, and a finished job stays as it is.
func TestJobBacksOff(t *testing.T) {
	for _, policy := range []v1.RestartPolicy{v1.RestartNever, v1.RestartOnFailure} {
		l, run := calm(t, 1)
		j := simJob("a", "1s", "1", func(s *v1.JobSpec) { s.BackoffLimit, s.Restart.Policy = number(3), policy })
		l.put(j)
		for i, d := range []time.Duration{8, 20, 35} {
			if run(d * time.Second); l.starts["a"] != i+1 {
				t.Fatalf("%s: %d starts, want %d", policy, l.starts["a"], i+1)
			}
		}
		run(30 * time.Second)
		l.want(t, "a", v1.ConditionFailed, 4)
		if st := l.jobs["a"].Status; st.Failed != 4 || v1.JobResult(l.jobs["a"]).Reason != v1.ReasonBackoffLimitExceeded {
			t.Errorf("%s: %+v", policy, st)
		}
		l.put(j)
		l.w.PowerCut(time.Minute, 0)
		run(10 * time.Minute)
		l.want(t, "a", v1.ConditionFailed, 4)
		wantIdle(t, l.w, time.Hour)
	}
}

// A deadline and a suspension stop a task, and keep it. Only the first is a failure.
func TestJobStops(t *testing.T) {
	l, run := calm(t, 1)
	l.put(simJob("a", "1h", "0", func(s *v1.JobSpec) { s.BackoffLimit, s.ActiveDeadlineSeconds = number(0), 60 }))
	run(40 * time.Second)
	l.change("a", func(s *v1.JobSpec) { s.Suspend = true })
	run(5 * time.Minute)
	l.want(t, "a", v1.ConditionJobSuspended, 1)
	l.change("a", func(s *v1.JobSpec) { s.Suspend = false })
	run(50 * time.Second)
	l.want(t, "a", "Running", 2)
	run(20 * time.Second)
	l.want(t, "a", v1.ConditionFailed, 2)
	if a, b := l.tasks["a.1"].Status, l.tasks["a.2"].Status; a.Reason != v1.StopSuspended || b.Reason != v1.ReasonJobDeadlineExceeded || l.finished() != nil {
		t.Errorf("the tasks have %+v and %+v; %v", a, b, l.finished())
	}
}

// A node that is cut off for a while finishes its task. After five minutes the task is given up, unless no other node could run it.
func TestJobLosesNode(t *testing.T) {
	l, run := calm(t, 2)
	l.put(simJob("short", "30s", "0", nil))
	run(10 * time.Second)
	l.w.Cut(l.nodeOf("short.1"), 3*time.Minute)
	run(4 * time.Minute)
	l.want(t, "short", v1.ConditionComplete, 1)

	l.put(simJob("long", "30s", "0", nil))
	run(10 * time.Second)
	at := l.nodeOf("long.1")
	l.put(simJob("bound", "30s", "0", func(s *v1.JobSpec) { s.Placement.Constraints = []string{"node.name == " + l.w.nodes[at].name} }))
	run(10 * time.Second)
	l.w.Cut(at, time.Hour)
	run(10 * time.Minute)
	l.want(t, "long", v1.ConditionComplete, 2)
	l.want(t, "bound", "Running", 1)
	run(time.Hour)
	l.want(t, "bound", v1.ConditionComplete, 1)
}

// A task that is interrupted has failed: with backoffLimit 0 nothing runs twice.
func TestJobIsInterrupted(t *testing.T) {
	for name, fault := range map[string]func(*ledger){
		"power cut":      func(l *ledger) { l.w.PowerCut(time.Minute, 0) },
		"lost container": func(l *ledger) { l.w.Vanish(0) },
		"forced drain":   func(l *ledger) { scenario{l.w}.setNodeSpec(0, force) },
		"deleted task": func(l *ledger) {
			l.w.mustCommit(store.Op{Verb: store.Delete, Key: l.tasks["a.1"].Key(), Guard: store.Any})
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, run := calm(t, 1)
			l.put(simJob("a", "1m", "0", func(s *v1.JobSpec) { s.BackoffLimit = number(0) }))
			run(10 * time.Second)
			fault(l)
			run(10 * time.Minute)
			l.want(t, "a", v1.ConditionFailed, 1)
		})
	}
}

// A drain lets a task finish, and the next one goes elsewhere.
func TestJobOutlastsDrain(t *testing.T) {
	l, run := calm(t, 2)
	l.put(simJob("a", "1m", "0", func(s *v1.JobSpec) { s.Completions, s.BackoffLimit = number(2), number(0) }))
	run(10 * time.Second)
	scenario{l.w}.setNodeSpec(l.nodeOf("a.1"), gentle)
	run(3 * time.Minute)
	if l.want(t, "a", v1.ConditionComplete, 2); l.nodeOf("a.1") == l.nodeOf("a.2") {
		t.Error("the second task ran on the drained node")
	}
}

// A job and a service take turns at a volume, and the finished job does not keep it from moving or from being deleted.
func TestJobSharesVolume(t *testing.T) {
	for _, driver := range []v1.VolumeDriver{"", v1.DriverNFS} {
		w := New(Config{Seed: 1, Nodes: 2, Lag: 50 * time.Millisecond, StepTime: 300 * time.Millisecond})
		watchWriters(w)
		l := watchJobs(w)
		run := func(d time.Duration) {
			t.Helper()
			if err := l.run(d); err != nil {
				t.Fatal(err)
			}
		}
		v, mounts := meta.New[v1.Volume]("data"), []v1.Mount{{Path: "/data", Volume: "data"}}
		if v.Spec.Driver = driver; driver != "" {
			v.Spec.Source = "nas:/data"
		}
		scale := func(n int) { put(t, w, Service("a", "hello:1", n, func(s *v1.Service) { s.Spec.Mounts = mounts })) }
		l.put(v)
		scale(1)
		run(20 * time.Second)
		l.put(simJob("a", "1m", "0", func(s *v1.JobSpec) { s.Mounts = mounts }))
		run(time.Minute)
		l.want(t, "a", "Blocked", 0)
		scale(0)
		run(20 * time.Second)
		scale(1)
		if run(20 * time.Second); w.check.services["a"].Status.Ready != 0 {
			t.Fatalf("%q: the service runs beside the job", driver)
		}
		run(time.Minute)
		if l.want(t, "a", v1.ConditionComplete, 1); w.check.services["a"].Status.Ready != 1 {
			t.Fatalf("%q: the service does not run after the job", driver)
		}
		w.mustCommit(store.Op{Verb: store.Delete, Key: w.check.services["a"].Key(), Guard: store.Any})
		if err := w.User(store.Op{Verb: store.Delete, Key: v.Key(), Guard: store.Any}); err != nil {
			t.Fatal(err)
		}
		run(time.Minute)
		if _, err := w.store.Get(context.Background(), v.Key()); err == nil {
			t.Errorf("%q: the volume is still there", driver)
		}
	}
}

// The time to live deletes a job. One of a set stays, so that the set does not run it again.
func TestJobExpires(t *testing.T) {
	l, run := calm(t, 1)
	ttl := int64(60)
	for _, name := range []string{"alone", "member"} {
		j := simJob(name, "1s", "0", func(s *v1.JobSpec) { s.TTLSecondsAfterFinished = &ttl })
		if name == "member" {
			j.Metadata.Labels = map[string]string{v1.SetLabel: "site"}
		}
		l.put(j)
	}
	if run(55 * time.Second); len(l.jobs) != 2 || len(l.tasks) != 2 {
		t.Fatalf("%d jobs and %d tasks before the time is over", len(l.jobs), len(l.tasks))
	}
	if run(20 * time.Second); len(l.jobs) != 1 || len(l.tasks) != 0 {
		t.Fatalf("%d jobs and %d tasks are left", len(l.jobs), len(l.tasks))
	}
	l.want(t, "member", v1.ConditionComplete, 1)
	wantIdle(t, l.w, time.Hour)
}

// A large job keeps only its latest tasks.
func TestJobKeepsFewTasks(t *testing.T) {
	l, run := calm(t, 3)
	l.put(simJob("a", "1s", "0", func(s *v1.JobSpec) { s.Completions, s.Parallelism = number(200), number(70) }))
	run(time.Minute)
	if l.want(t, "a", v1.ConditionComplete, 200); len(l.tasks) != 50 || l.tasks["a.200"] == nil {
		t.Errorf("%d tasks are kept", len(l.tasks))
	}
}
