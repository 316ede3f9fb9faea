package why

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/events"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// rig is a leader with the real controllers over a memory store; nodes and agents are the test's.
type rig struct {
	t      *testing.T
	mem    *memstore.Store
	people store.Store
	trace  *control.Trace
	now    time.Time
	words  []string // the last that any task wrote
	image  *health.ImageSource

	importsRecovered bool
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, mem: memstore.New(), trace: &control.Trace{}, now: time.Date(2026, 11, 1, 12, 0, 0, 0, time.UTC)}
	clock := func() time.Time { return r.now }
	r.people = store.Admit(Recorder{Trace: r.trace, NewEvent: events.Record, Now: clock}.Wrap(r.mem), v1.Kinds, clock)
	r.node("n1", v1.NodeReady)
	return r
}

func (r *rig) put(o meta.Object) {
	r.t.Helper()
	if _, err := r.mem.Commit(r.t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
}

func (r *rig) node(name string, state v1.NodeState) {
	n := meta.New[v1.Node](name)
	n.Status = v1.NodeStatus{OS: "linux", Arch: "amd64", State: state, Version: meta.Release, Capacity: v1.ResourceList{CPU: 2000, Memory: 1 << 30, Pids: 1000}}
	n.Status.Conditions = n.Status.Conditions.With(meta.Condition{Type: v1.ConditionReady, Status: meta.False, Message: "no heartbeat for 15s"}, r.now)
	r.put(n)
}

// settle runs the leader's controllers until nothing is due.
func (r *rig) settle() {
	r.t.Helper()
	e := &control.Engine{Name: "leader", Store: r.mem, Kinds: v1.Kinds, Log: logr.Discard(), Record: events.Record, Trace: r.trace, Now: func() time.Time { return r.now },
		Controllers: []control.Controller{Reconciler, Scheduler, control.GarbageCollector{Kinds: v1.Kinds}}}
	all, rev, err := r.mem.List(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	e.Load(all, rev)
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	watch := r.mem.Watch(ctx, rev)
	for {
		for _, now, _ := r.mem.List(ctx); e.Snapshot().Revision < now; {
			e.Apply(<-watch)
		}
		if ran, err := e.Step(ctx); err != nil {
			r.t.Fatal(err)
		} else if !ran {
			return
		}
	}
}

func (r *rig) as(author string, ops ...store.Op) {
	r.t.Helper()
	r.now = r.now.Add(time.Minute)
	if _, err := r.people.Commit(store.WithAuthor(r.t.Context(), author), ops...); err != nil {
		r.t.Fatal(err)
	}
	r.settle()
}

func (r *rig) web(change func(*v1.Service)) store.Op {
	s := meta.New[v1.Service]("web")
	if o, err := r.mem.Get(r.t.Context(), s.Key()); err == nil {
		s = o.Clone().(*v1.Service)
	}
	s.Spec.Image = "hello:1@sha256:" + strings.Repeat("a", 64)
	change(s)
	return store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any}
}

func replicas(n int) func(*v1.Service) {
	return func(s *v1.Service) { s.Spec.Replicas = &n }
}

// status lets the agent report.
func (r *rig) status(task string, change func(*v1.TaskStatus)) {
	r.t.Helper()
	o, err := r.mem.Get(r.t.Context(), taskKey(task))
	if err != nil {
		r.t.Fatal(err)
	}
	n := o.Clone().(*v1.Task)
	change(&n.Status)
	// The rig has no agent that would remove its finalizer.
	n.Metadata.Finalizers = slices.DeleteFunc(n.Metadata.Finalizers, func(name string) bool { return name == "agent/tasks" })
	r.put(n)
}

func (r *rig) run(tasks ...string) {
	for _, name := range tasks {
		r.status(name, func(s *v1.TaskStatus) { s.Phase, s.Ready, s.PID, s.StartedAt = v1.TaskRunning, true, 7, r.now })
	}
	r.now = r.now.Add(time.Minute)
	r.settle()
}

// ask returns the answer about a thing as text.
func (r *rig) ask(kind, name string) string {
	r.t.Helper()
	all, rev, err := r.mem.List(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	v := health.Input{Now: r.now, Decisions: r.trace.All(), Snapshot: control.NewSnapshot(v1.Kinds, all, rev), Explanations: map[meta.Key][]string{}}
	v.LastLogLines = func(string) []string { return r.words }
	v.ImportsRecovered = r.importsRecovered
	v.ImageSource = func(*v1.Task) (health.ImageSource, bool) {
		return *cmp.Or(r.image, &health.ImageSource{}), r.image != nil
	}
	for _, c := range []struct {
		control.Controller
		item string
	}{{Scheduler, ""}, {Reconciler, "web"}} {
		words, err := control.Explain(r.t.Context(), c, v.Snapshot, r.now, c.item)
		if err != nil {
			r.t.Fatal(err)
		}
		for k, w := range words {
			v.Explanations[k] = append(v.Explanations[k], w...)
		}
	}
	a, ok := Explain(v, meta.Key{Kind: kind, Name: name})
	if !ok {
		return "nothing is known"
	}
	return strings.Join(a.Lines(), "\n")
}

// first checks the first line of an answer, and that the rest has all of the words.
func (r *rig) says(kind, name, first string, rest ...string) {
	r.t.Helper()
	got := r.ask(kind, name)
	line, more, _ := strings.Cut(got, "\n")
	if line != first || slices.ContainsFunc(rest, func(w string) bool { return !strings.Contains(more, w) }) {
		r.t.Errorf("why %s %s:\n%s\nwant first\n%s\nand %q", kind, name, got, first, rest)
	}
}

func TestPending(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.Resources.Reservations.Memory = 8 << 30 }))
	r.says("Task", "web-1-1", "task/web-1-1 is pending: no node fits: node n1 lacks memory: 8Gi is requested, 1Gi of 1Gi is free",
		"it was created 0s ago because service web wants 1 replica, and slot 1 was empty; user root created service/web 0s ago (store revision")
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-1 is pending: no node fits: node n1 lacks memory: 8Gi is requested, 1Gi of 1Gi is free")
	r.node("n2", v1.NodeDown)
	r.says("Task", "web-1-1", "task/web-1-1 is pending: no node fits: 1 node is not ready, 1 node lacks memory", "node n2 is down")
}

func TestRemovedTaskNamesItsSuccessor(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	r.run("web-1-1")
	r.node("n2", v1.NodeReady)
	o, err := r.mem.Get(t.Context(), meta.Key{Kind: v1.NodeKind.Name, Name: "n1"})
	if err != nil {
		t.Fatal(err)
	}
	drained := o.Clone().(*v1.Node)
	drained.Spec.Unschedulable = true
	drained.Spec.Drain = v1.DrainGentle
	r.put(drained)
	r.run("web-1-2")

	want := "web-1-2 has taken its slot; web-1-2 was created because node n1 is drained"
	if got := r.ask("Task", "web-1-1"); !strings.Contains(got, want) {
		t.Errorf("answer = %q, want it to contain %q", got, want)
	}
}

func TestScaledDown(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(2)))
	r.run("web-1-1", "web-2-2")
	r.says("Service", "web", "service/web is healthy: all 2 tasks are running")
	r.as("key anna", r.web(replicas(1)))
	r.says("Task", "web-2-2", "task/web-2-2 was removed 0s ago because service web wants 1 replica; key anna changed service/web: spec.replicas 2 -> 1 0s ago (store revision 10)",
		"reconciler decided this at revision 10 and committed it as revision 11")
	r.trace = &control.Trace{} // as after a restart
	r.says("Task", "web-2-2", "task/web-2-2 is gone; its last known event, 0s ago: ScaledDown: removed web-2-2: service web wants 1 replica")
	r.says("Task", "web-9-9", "nothing is known")
}

func TestDeletedByHand(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	r.run("web-1-1")
	r.as("user eve", store.Op{Verb: store.Delete, Key: taskKey("web-1-1"), Guard: store.Any})
	r.says("Task", "web-1-1", "task/web-1-1 was removed 0s ago because user eve deleted task/web-1-1")
	r.as("user eve", store.Op{Verb: store.Delete, Key: serviceKey("web"), Guard: store.Any})
	r.says("Service", "web", "service/web was removed 0s ago because user eve deleted service/web")
	r.says("Task", "web-1-2", "task/web-1-2 was removed 0s ago because user eve deleted service/web")
}

func TestUpdateWaits(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(2)))
	r.run("web-1-1", "web-2-2")
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.Command = []string{"/nonsense"} }))
	code := 3
	r.status("web-1-3", func(s *v1.TaskStatus) {
		s.Phase, s.Failures, s.Reason, s.ExitCode, s.Message = v1.TaskRunning, 4, v1.ReasonCrashLoop, &code, "exited with code 3; started again at 12:00:05Z"
	})
	r.says("Service", "web", "service/web is not up to date: the update is waiting for web-1-3, which is not running: it exited with code 3; its restart is due at 12:00:05Z (4 failures in a row)",
		"2 tasks still to be replaced", "user root changed service/web: spec.command set to [\"/nonsense\"]", "try: warrenctl logs web-1-3")
	r.status("web-1-3", func(s *v1.TaskStatus) {
		s.Failures, s.Message = 1, "killed for using more memory than its limit of 8Mi"
	})
	r.says("Task", "web-1-3", "task/web-1-3 is not running: it was killed for using more memory than its limit of 8Mi")
	r.says("Task", "web-1-1", "task/web-1-1 has been running on node n1 for 2m", "it stops when its successor web-1-3 is ready and stays so for 10s")
	r.status("web-1-3", func(s *v1.TaskStatus) { s.Failures, s.Reason, s.Message = 0, "", "" })
	r.run("web-1-3")
	r.says("Task", "web-1-1", "task/web-1-1 was replaced by web-1-3 0s ago because the template of service web changed; "+
		"user root changed service/web: spec.command set to [\"/nonsense\"] 60s ago (store revision 10)")
}

func TestImageIsTriedAgain(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.Image = "hello:1" }))
	r.status("web-1-1", func(s *v1.TaskStatus) { s.Phase = v1.TaskPreparing })
	r.says("Task", "web-1-1", "task/web-1-1 is not running yet: its image hello:1 is being fetched")
	r.status("web-1-1", func(s *v1.TaskStatus) { s.Message = "pull hello:1: no such host" })
	r.says("Task", "web-1-1", "task/web-1-1 is not running yet: its image hello:1 is being fetched again; the last attempt failed: no such host")
}

func TestImageSource(t *testing.T) {
	r := newRig(t)
	const fetched = "task/web-1-1 is not running yet: its image hello:1 is being fetched"
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.Image = "hello:1" }))
	r.status("web-1-1", func(s *v1.TaskStatus) { s.Phase = v1.TaskPreparing })
	r.image = &health.ImageSource{Progress: "42% 12Mi/30Mi 3Mi/s"}
	r.says("Task", "web-1-1", fetched+" from the registry: 42% 12Mi/30Mi 3Mi/s")
	r.image = &health.ImageSource{Nodes: []string{"a", "b"}, Progress: "resolving"}
	r.says("Task", "web-1-1", fetched+" from the registry, or from node a or b if the registry does not answer: resolving")
	r.image = &health.ImageSource{Fetcher: "a", FetcherProgress: "42% 12Mi/30Mi 3Mi/s", Progress: "40% 12Mi/30Mi 3Mi/s"}
	r.says("Task", "web-1-1", fetched+" from node a, which pulls it from the registry for all nodes (42% 12Mi/30Mi 3Mi/s): 40% 12Mi/30Mi 3Mi/s")
	r.status("web-1-1", func(s *v1.TaskStatus) { s.Reason, s.Message = v1.ReasonImagePull, "no such host" })
	r.image = &health.ImageSource{}
	const failed = "task/web-1-1 is not running: its image hello:1 cannot be fetched: no such host"
	r.says("Task", "web-1-1", failed, "no other node has it either", "try: warrenctl image import FILE.tar")
	away := meta.New[v1.Node]("away")
	away.Status = v1.NodeStatus{State: v1.NodeDown, Images: []string{v1.ImageName("hello:1")}}
	r.put(away)
	r.says("Task", "web-1-1", failed, "only nodes that are not ready have it: away")
	r.image = &health.ImageSource{Nodes: []string{"a"}}
	r.says("Task", "web-1-1", failed, "node a has it")
	r.importsRecovered = true
	r.says("Task", "web-1-1", failed)
	imported := meta.New[v1.ImageCopy]("hello")
	imported.Spec = v1.ImageCopySpec{Name: "docker.io/library/hello:1", Digest: "sha256:b", Imported: true}
	r.put(imported)
	r.says("Task", "web-1-1", "task/web-1-1 is not running yet: it needs hello:1, and the images of the backup are still being imported")
	r.importsRecovered = false
	r.as("user root", r.web(func(*v1.Service) {})) // with a digest
	r.status("web-1-2", func(s *v1.TaskStatus) { s.Phase = v1.TaskPreparing })
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-2 is not running yet: its image hello:1@sha256:"+strings.Repeat("a", 64)+" is being fetched from node a")
}

func TestNodeDown(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	r.run("web-1-1")
	r.node("n1", v1.NodeDown)
	r.says("Task", "web-1-1", "task/web-1-1 is on node n1, which is down: no heartbeat for 15s", "no other node can take it")
	r.node("n2", v1.NodeReady)
	r.says("Task", "web-1-1", "task/web-1-1 was replaced by web-1-2 0s ago because node n1, where it ran, is down", "reconciler decided this at")
	r.says("Node", "n1", "node/n1 is down: no heartbeat for 15s")
}

// What a task said last does not count when its node is down.
func TestKeptOnNodeDown(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(func(s *v1.Service) { s.Spec.NodeLoss = &v1.NodeLoss{Action: v1.Keep} }))
	r.run("web-1-1")
	r.node("n1", v1.NodeDown)
	r.says("Service", "web", "service/web has 0 of 1 task ready: web-1-1 is on node n1, which is down: no heartbeat for 15s", "try: warrenctl why node/n1")
}

// What a machine says of a task that runs is no secret, though its status shows nothing of it; what it said before the last start is over.
func TestTroubleOfATaskThatRuns(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(2)))
	r.run("web-1-1", "web-2-2")
	const killed = "one of its processes was killed for using more memory than its limit of 64Mi"
	spec := v1.EventSpec{About: taskKey("web-2-2"), Type: v1.EventWarning, Reason: "OOMKilled", Source: "machine", Node: "n1"}
	r.put(spec.Repeat(nil, killed, r.now))
	r.says("Service", "web", "service/web is running, but has problems: web-2-2 has been running on node n1 for 60s, but "+killed)
	r.says("Task", "web-2-2", "task/web-2-2 has been running on node n1 for 60s, but "+killed)
	r.now = r.now.Add(time.Minute)
	r.run("web-2-2")
	r.says("Service", "web", "service/web is healthy: all 2 tasks are running")
}

// sudo tells what is in its way; the answer names the field that changes that.
func TestPrivileges(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	code := 1
	r.status("web-1-1", func(s *v1.TaskStatus) {
		s.Phase, s.Failures, s.ExitCode, s.Message = v1.TaskRunning, 1, &code, "exited with code 1; started again at 12:00:05Z"
	})
	r.words = []string{`sudo: The "no new privileges" flag is set, which prevents sudo from running as root.`}
	r.says("Task", "web-1-1", "task/web-1-1 is not running: it exited with code 1; its restart is due at 12:00:05Z", "it wrote: sudo: ", "service.spec.allowPrivilegeEscalation")
}

func TestDone(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(2)))
	r.run("web-1-1", "web-2-2")
	code := 0
	r.status("web-1-1", func(s *v1.TaskStatus) {
		s.Phase, s.Ready, s.ExitCode, s.FinishedAt = v1.TaskComplete, false, &code, r.now
	})
	r.says("Service", "web", "service/web is healthy: it has 2 tasks, 1 running and 1 finished successfully")
	r.says("Task", "web-1-1", "task/web-1-1 has finished successfully, its process exited with code 0, 0s ago")
	r.status("web-2-2", func(s *v1.TaskStatus) { s.Phase, s.Ready, s.ExitCode = v1.TaskComplete, false, &code })
	r.says("Service", "web", "service/web has completed: all 2 tasks have finished successfully")
}

// The values of variables are nobody's business, and long ones no sentence.
func TestFieldWords(t *testing.T) {
	from, to := meta.New[v1.Service]("web"), meta.New[v1.Service]("web")
	from.Spec.Image, to.Spec.Image = "a", "b"
	to.Spec.Env = v1.Env{{Name: "PASSWORD", Value: "secret"}}
	to.Spec.Hostname = strings.Repeat("x", 60)
	got := fieldsOf(manifest.Changes(from, to))
	if got != "spec.env[PASSWORD] changed, spec.hostname changed, spec.image a -> b" {
		t.Error(got)
	}
}

// Creation is no event: a thousand services are no thousand events. Changes and deletions are, one for each thing.
func TestEventsOfPeople(t *testing.T) {
	r := newRig(t)
	r.as("user root", r.web(replicas(1)))
	r.as("user root", r.web(replicas(2)))
	r.as("user root", r.web(replicas(2)))
	r.as("user root", store.Op{Verb: store.Delete, Key: serviceKey("web"), Guard: store.Any})
	all, _, _ := r.mem.List(t.Context())
	var told []string
	for _, o := range all {
		if e, ok := o.(*v1.Event); ok && e.Spec.Source == Source {
			told = append(told, e.Spec.Reason+" "+e.Status.Message)
		}
	}
	if want := []string{"Changed user root: spec.replicas 1 -> 2", "Deleted user root deleted it"}; !slices.Equal(told, want) {
		t.Errorf("%q, want %q", told, want)
	}
}

func TestTraceIsBounded(t *testing.T) {
	tr := &control.Trace{}
	for range 200 {
		tr.Add(control.Decision{Effects: make([]control.Effect, 100)})
	}
	if n := len(tr.All()); n > 40 {
		t.Errorf("%d decisions of 100 deeds are kept", n)
	}
}

// Reconciler and Scheduler are set from outside of the package, which they import.
var Reconciler, Scheduler control.Controller
