package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

var (
	internal  = fence.Fence{Internal: true}
	onlyERP   = fence.Fence{Egress: &v1.Egress{Mode: v1.EgressEnforce, Allow: []v1.Destination{{To: "erp.example.com"}}}}
	plcClosed = []v1.ClosedRange{{Range: "192.0.2.0/24"}}
)

func withFence(f fence.Fence) func(*v1.Service) {
	return func(s *v1.Service) { s.Spec.Internal, s.Spec.Egress = f.Internal, f.Egress }
}

func (w *Cluster) watchFences() {
	w.afterEvent = newFenceWatch(w, func(text string) { w.fail("%s", text) }).look
}

func (w *Cluster) editService(name string, change func(*v1.Service)) error {
	svc := meta.CloneOf(w.check.services[name])
	change(svc)
	return w.User(store.UpdateOp(svc))
}

// fenced fails unless processes run whose names have a prefix, and all of them have a fence.
func (w *Cluster) fenced(prefix string, want fence.Fence) error {
	err := fmt.Errorf("no process of %s runs", prefix)
	for _, n := range w.nodes {
		for _, name := range n.machine.Running() {
			if !strings.HasPrefix(name, prefix) {
				continue
			}
			if has := n.machine.Fence(name); !has.Equal(want) {
				return fmt.Errorf("%s has the fence %+v, want %+v", name, has, want)
			}
			err = nil
		}
	}
	return err
}

func (w *Cluster) allStarts() map[string]int {
	all := map[string]int{}
	for _, n := range w.nodes {
		maps.Copy(all, n.machine.Starts)
	}
	return all
}

func (w *Cluster) allObjects(kinds ...string) []meta.Object {
	all, _ := manifest.ListKinds(context.Background(), w.store, kinds...)
	return all
}

func (w *Cluster) assessChange(service string) health.Assessment {
	in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, w.allObjects(health.AssessedKinds()...), 0), Now: w.now}
	return health.AssessChange(in, w.check.services[service])
}

func fenceCluster(t *testing.T, replicas int, change func(*v1.Service)) *Cluster {
	t.Helper()
	w := New(Config{Seed: 7, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: time.Second})
	w.watchFences()
	must(t, w.Run(5*time.Second))
	w.Configure(func(c *v1.ClusterSpec) { c.Allow = []v1.Permission{v1.AllowHostNetwork} })
	put(t, w, Service("web", "hello:1", replicas, change))
	settle(t, w, time.Minute)
	return w
}

// The first fault of issue 93: a service gets internal, misses the outside, and goes back to its unfenced revision.
func TestRollbackKeepsTheFence(t *testing.T) {
	till := app{name: "till", version: 1}
	s := runningSite(t, byApply, till)
	s.watchFences()
	next := till.next(crashesSoon)
	next.change = withFence(internal)
	for _, n := range s.nodes {
		n.machine.OnStart = func(task host.Task) {
			if !task.Template.Internal {
				t.Errorf("%s starts without internal", task.Name)
			}
		}
	}
	must(t, s.ship(next), s.Run(6*time.Minute), s.serving("till:1")(), s.fenced("till", internal))
	if r := s.check.services["till"].Status.Rollout; r.Phase != v1.RolledBack {
		t.Errorf("the rollout is %s, want it rolled back", r.Phase)
	}

	svc := meta.CloneOf(s.check.services["till"])
	to, err := manifest.UndoTarget(svc, manifest.RevisionsOf("till", s.allObjects("Revision")), 0)
	must(t, err)
	_, err = manifest.RestoreRevision(svc, to, false, func(meta.Key) meta.Object { return nil })
	must(t, err, s.User(store.UpdateOp(svc)), s.Run(time.Minute), s.fenced("till", internal))
}

func TestFenceChangesInPlace(t *testing.T) {
	w := fenceCluster(t, 3, nil)
	change := func(revisions int) {
		t.Helper()
		starts := w.allStarts()
		for _, f := range []fence.Fence{internal, onlyERP, {}, internal, {}} {
			must(t, w.editService("web", withFence(f)), w.Run(2*time.Second), w.fenced("web", f))
		}
		if got := len(w.allObjects("Revision")); got != revisions || !maps.Equal(starts, w.allStarts()) {
			t.Fatalf("%d revisions, want %d; starts before: %v, after: %v", got, revisions, starts, w.allStarts())
		}
	}
	change(0)

	config := meta.New[v1.Config]("web")
	config.Spec.Data = map[string]string{"used": "1", "other": "1"}
	must(t, w.User(store.CreateOp(config)))
	must(t, w.editService("web", func(s *v1.Service) {
		s.Spec.Internal, s.Spec.Mounts = true, []v1.Mount{{Path: "/etc/web", Config: "web", Key: "used"}}
	}), w.Run(5*time.Minute))
	config = w.allObjects("Config")[0].Clone().(*v1.Config)
	config.Spec.Data["other"] = "2" // which gives the template another hash than that of its tasks
	must(t, w.User(store.UpdateOp(config)), w.Run(time.Minute))
	change(2)

	must(t, w.editService("web", func(s *v1.Service) {
		s.Spec.Image = "hello:2"
		s.Metadata.Annotate(v1.AnnotationPaused, "true")
	}), w.Run(time.Minute))
	change(3)
}

func TestNoRollbackAroundTheFence(t *testing.T) {
	till := app{name: "till", version: 1, change: func(s *v1.Service) { s.Spec.HostNetwork = true }}
	s := newAppSite(1, byApply)
	must(t, s.Run(5*time.Second))
	s.Configure(func(c *v1.ClusterSpec) { c.Allow = []v1.Permission{v1.AllowHostNetwork} })
	must(t, s.ship(till), s.Run(v1.DefaultMonitor+time.Minute))
	s.builds["till:1"].starts = 0
	next := till.next(crashesSoon)
	next.change = withFence(onlyERP)
	must(t, s.ship(next), s.Run(10*time.Minute), s.neverStarted("till:1"))
	if r := s.check.services["till"].Status.Rollout; !r.Failed || !strings.Contains(r.Message, "would not hold with the hostNetwork of revision 1") {
		t.Errorf("rollout = %+v, want it stopped because of the fence", r)
	}
}

func TestWaitForFences(t *testing.T) {
	w := fenceCluster(t, 3, nil)
	w.nodes[0].machine.FenceError = errors.New("the kernel refuses")
	must(t, w.editService("web", withFence(onlyERP)), w.Run(10*time.Second), w.writesNothing(time.Minute))
	if a := w.assessChange("web"); a.Health != health.Progressing || !strings.Contains(a.Message, "the kernel refuses") {
		t.Errorf("assessment = %+v, want a wait with the error", a)
	}
	w.nodes[0].machine.FenceError = nil
	must(t, w.Run(2*time.Second), w.fenced("web", onlyERP))
	if a := w.assessChange("web"); a.Health != health.Healthy {
		t.Errorf("assessment = %+v, want Healthy", a)
	}

	w.Cut(1, 5*time.Minute)
	cluster := meta.CloneOf(w.allObjects("Cluster")[0].(*v1.Cluster))
	cluster.Spec.ClosedRanges = plcClosed
	plan, err := manifest.Compare(t.Context(), w.store, []meta.Object{manifest.UserPart(cluster)}, manifest.Options{})
	judge := rollouts.NewJudge(nil, w.Now, nil)
	must(t, err, judge.ExpectPlan(t.Context(), w.store, plan))
	verdictAfter := func(d time.Duration) rollouts.Verdict {
		must(t, w.Run(d))
		judge.TakeAll(w.allObjects(rollouts.Kinds...))
		return judge.Verdict()
	}
	if verdictAfter(0).IsDone {
		t.Error("the wait ends before the change is seen")
	}
	w.Configure(func(c *v1.ClusterSpec) { c.ClosedRanges = plcClosed })
	if v := verdictAfter(2 * time.Second); v.IsDone || len(v.Failures) > 0 {
		t.Errorf("verdict = %+v, want a wait for the silent node", v)
	}
	if v := verdictAfter(3 * time.Minute); len(v.Failures) != 1 || !strings.Contains(v.Failures[0].Message, "node n002, which is down") {
		t.Errorf("verdict = %+v, want a failure that names the node", v)
	}
	if a := w.assessChange("web"); !strings.Contains(a.Message, "node n002, which is down") {
		t.Errorf("assessment = %+v, want it to name the node, where a replaced task runs on", a)
	}
	if v := verdictAfter(3 * time.Minute); !v.IsDone {
		t.Errorf("verdict = %+v, want it done once the node is back", v)
	}
}

func TestCronJobPassesOnItsFence(t *testing.T) {
	for _, node := range []string{"", "n001"} {
		s := newCronSite(t, Config{Seed: 1})
		s.watchFences()
		s.create("x", everyMinute, "endless", node, func(c *v1.CronJobSpec) { c.ConcurrencyPolicy = v1.ConcurrencyForbid })
		s.minutes(1)
		starts := s.allStarts()
		for _, f := range []fence.Fence{onlyERP, internal} {
			c := meta.CloneOf(s.allObjects("CronJob")[0].(*v1.CronJob))
			c.Spec.JobTemplate.Internal, c.Spec.JobTemplate.Egress = f.Internal, f.Egress
			must(t, s.User(store.UpdateOp(c)), s.Run(2*time.Second), s.fenced("x-", f))
			if task := s.check.tasks[s.running()[0]]; !fence.Own(task).Equal(f) || task.Status.Fence != f.Digest() {
				t.Errorf("bound to %q: the task has %+v, and reports %q", node, fence.Own(task), task.Status.Fence)
			}
		}
		if !maps.Equal(starts, s.allStarts()) {
			t.Errorf("bound to %q: starts before: %v, after: %v", node, starts, s.allStarts())
		}
	}
}

func TestCutOffNodeFencesItsRuns(t *testing.T) {
	s := newCronSite(t, Config{Seed: 1})
	s.Configure(func(c *v1.ClusterSpec) { c.ClosedRanges = plcClosed })
	s.create("x", everyMinute, "endless", "n001", func(c *v1.CronJobSpec) {
		c.ConcurrencyPolicy, c.JobTemplate.Egress = v1.ConcurrencyReplace, onlyERP.Egress
	})
	s.minutes(1)
	s.cutOff(0)
	s.reboot(0, true)
	s.minutes(2)
	must(t, s.fenced("x-", fence.Of(&s.check.times, &v1.Task{Spec: v1.TaskSpec{Egress: onlyERP.Egress}})))
}

// posted fails unless an event and a notification have a text.
func (w *Cluster) posted(text string) error {
	var events string
	for _, e := range w.allObjects("Event") {
		events += e.(*v1.Event).Status.Message + "\n"
	}
	if messages := fmt.Sprint(w.Webhook.Received); !strings.Contains(events, text) || !strings.Contains(messages, text) {
		return fmt.Errorf("%q is missing from the events or the messages:\n%s%s", text, events, messages)
	}
	return nil
}

func TestExpiredTrialKeepsTheFenceUntilTheLeaderLiftsIt(t *testing.T) {
	w := fenceCluster(t, 1, func(s *v1.Service) { s.Spec.NodeLoss = &v1.NodeLoss{Action: v1.Keep} })
	must(t, w.notify())
	changeOnTrial(t, w, "web", 2*time.Minute, func(s *v1.Service) { s.Spec.Image, s.Spec.Internal = "hello:2", true })
	must(t, w.Run(time.Minute))
	var earlier bool
	for i, n := range w.nodes {
		n.equip = func(a *equipment) { a.Disconnected = func() bool { return n.cut } }
		n.machine.OnStart = func(task host.Task) { earlier = earlier || task.Earlier }
		w.RestartAgent(i, time.Second)
	}
	must(t, w.Run(10*time.Second))
	for i := range w.nodes {
		w.Cut(i, 3*time.Minute)
	}
	must(t, w.Run(2*time.Minute), w.fenced("web", internal))
	if !earlier {
		t.Fatal("the node has not gone back by itself")
	}
	must(t, w.Run(5*time.Minute), w.fenced("web", fence.Fence{}), w.posted(fence.LiftedNote+"service/web"))
}

func TestCommitThatGoesBackSaysSoAndOpensNoRange(t *testing.T) {
	for _, way := range []string{byGit, byKiosk} {
		till := app{name: "till", version: 1}
		s := runningSite(t, way, till)
		must(t, s.notify())
		next := till.next(crashesSoon)
		next.change = withFence(onlyERP)
		must(t, s.ship(next), s.Run(6*time.Minute), s.serving("till:1")(), s.posted(fence.LiftedNote+"service/till"))
		if c := s.set().Status.Conditions.Find(v1.ConditionApplied); !strings.Contains(c.Message, fence.LiftedNote) {
			t.Errorf("%s: the status says only: %s", way, c.Message)
		}
	}

	s := newAppSite(1, byKiosk)
	ship := func(a app, closed []v1.ClosedRange) {
		t.Helper()
		cluster := meta.New[v1.Cluster](v1.ClusterName)
		cluster.Spec.ClosedRanges, s.builds[a.image()] = closed, &build{app: a, site: s, released: s.now}
		objects := append(a.objects(nil), cluster)
		objects[0].SetDefaults()
		must(t, s.Run(5*time.Second), s.submit(objects, nil), s.Run(8*time.Minute))
	}
	till := app{name: "till", version: 1}
	ship(till, []v1.ClosedRange{})
	ship(till.next(crashesSoon), plcClosed)
	if image := s.check.services["till"].Spec.Image; image != "till:1" || len(s.check.times.ClosedRanges) != 1 {
		t.Errorf("after the rollback: %s, and the closed ranges %v", image, s.check.times.ClosedRanges)
	}
	ship(till.next("").next(""), []v1.ClosedRange{})
	if len(s.check.times.ClosedRanges) != 0 {
		t.Errorf("a later revision cannot open %v", s.check.times.ClosedRanges)
	}
}
