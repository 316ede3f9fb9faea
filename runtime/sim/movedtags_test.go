package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
)

func expectDigest(t *testing.T, w *Cluster, want, when string) {
	t.Helper()
	run(t, w, 20*time.Minute)
	if ready := w.check.services["web"].Status.Ready; ready != 1 {
		t.Fatalf("%s: %d tasks are ready, want 1", when, ready)
	}
	for _, x := range w.check.tasks {
		if x.Spec.Service == "web" && x.Status.ImageDigest != want {
			t.Fatalf("%s: %s runs %s, want %s", when, x.Metadata.Name, x.Status.ImageDigest, want)
		}
	}
}

// Only a way back returns to what a tag meant before.
func TestEarlierTemplateWithMovedTag(t *testing.T) {
	for _, how := range []string{"change", "undo", "revert of a failure"} {
		w := tagCluster(1)
		for _, n := range w.nodes {
			n.machine.Behavior = func(task host.Task) fake.Behavior {
				return fake.Behavior{StartFails: how == "revert of a failure" && len(task.Template.Args) > 0}
			}
		}
		plain, want := Service("web", "hello:1", 1, nil), w.pushes.resolve("hello:1")
		put(t, w, meta.CloneOf(plain))
		expectDigest(t, w, want, "at first")
		w.pushes["hello:1"]++
		put(t, w, Service("web", "hello:1", 1, func(s *v1.Service) { s.Spec.Args = []string{"-debug"} }))
		run(t, w, time.Minute)
		switch how {
		case "change":
			want = w.pushes.resolve("hello:1")
		case "undo":
			plain.Metadata.Annotate(v1.AnnotationUndone, w.check.services["web"].Status.Rollout.Name())
		}
		put(t, w, plain)
		expectDigest(t, w, want, how)
	}
}

// New content under the same tag is rolled out and rolled back, and a restart does not bring back what was rejected.
func TestImportMovesATagOfASet(t *testing.T) {
	w := tagCluster(1)
	first, bad, fixed := simDigest("1"), simDigest("2"), simDigest("3")
	for _, n := range w.nodes {
		n.machine.Behavior = func(task host.Task) fake.Behavior { return fake.Behavior{StartFails: task.ImageDigest == bad} }
	}
	export := meta.New[v1.CronJob]("export")
	export.Spec.Schedule = "0 0 1 6 *"
	export.Spec.JobTemplate.Image = "hello:1"
	export.SetDefaults()
	deliver := func(digest string) {
		t.Helper()
		w.check.writer = nil
		putRecord(t, w, v1.ImageCopySpec{Name: fullHello, Digest: digest, Imported: true})
		to := w.sets(w.store)
		objects, err := to.PinImages(t.Context(), []meta.Object{Service("web", "hello:1", 1, nil), export})
		if err == nil {
			_, err = to.Submit(t.Context(), sets.Request{Source: sets.Source{Set: v1.KioskSet, OnFailure: v1.SourceRollback},
				Objects: objects, Version: v1.SetVersion{Name: "same", Retry: true}})
		}
		if err != nil {
			t.Fatal(err)
		}
		w.publish()
	}
	deliver(first)
	expectDigest(t, w, first, "at first")
	deliver(bad)
	expectDigest(t, w, first, "after the rollback")
	stored, err := w.store.Get(t.Context(), export.Key())
	must(t, err)
	if got, want := v1.TemplateOf(stored).Image, "hello:1@"+first; got != want {
		t.Errorf("image of the CronJob after the rollback = %s, want %s", got, want)
	}
	restarted := meta.CloneOf(w.check.services["web"])
	restarted.Metadata.Annotate(v1.AnnotationRestartedAt, "now")
	put(t, w, restarted)
	expectDigest(t, w, first, "after a restart")
	deliver(fixed)
	expectDigest(t, w, fixed, "after the fix")
	tasks := w.check.services["web"].Status.Count
	deliver(fixed)
	expectDigest(t, w, fixed, "after the same again")
	if got := w.check.services["web"].Status.Count; got != tasks {
		t.Errorf("%d tasks were created for the same content", got-tasks)
	}
}

func simDigest(digit string) string { return "sha256:" + strings.Repeat(digit, 64) }

// A set that goes back gives a healthy service the content that it ran, by a rollback and by a revert.
func TestSetGoesBackToTheDigestThatRan(t *testing.T) {
	for _, onFailure := range []v1.SourceFailure{v1.SourceRollback, v1.SourceHold} {
		w := tagCluster(1)
		watchJobs(w)
		deliver := func(name string, objects ...meta.Object) {
			t.Helper()
			w.check.writer = nil
			source := sets.Source{Set: v1.KioskSet, OnFailure: onFailure}
			request := sets.Request{Source: source, Objects: objects, Version: v1.SetVersion{Name: name}}
			if _, err := w.sets(w.store).Submit(t.Context(), request); err != nil {
				t.Fatal(err)
			}
			w.publish()
		}
		first := w.pushes.resolve("hello:1")
		deliver("1", Service("web", "hello:1", 1, nil))
		expectDigest(t, w, first, "at first")
		w.pushes["hello:1"]++
		deliver("2", Service("web", "hello:1", 1, func(s *v1.Service) { s.Spec.Args = []string{"-debug"} }),
			simJob("check", "1m", "1", func(j *v1.JobSpec) { j.BackoffLimit = number(0) }))
		if onFailure == v1.SourceHold {
			expectDigest(t, w, w.pushes.resolve("hello:1"), "while the set holds")
			deliver("revert", Service("web", "hello:1", 1, nil))
		}
		expectDigest(t, w, first, string(onFailure))
	}
}

// A pin would be a new revision, for which a kiosk would run the failed migration again.
func TestTagThatAwaitsAJobHasNotMoved(t *testing.T) {
	s := newMigratingShop(t, 0)
	s.w.check.writer = nil
	putRecord(t, s.w, v1.ImageCopySpec{Name: v1.FullImageName("shop:2"), Digest: simDigest("2"), Imported: true})
	s.release("shop:2", migrationJob("a", "1", nil))
	s.expect("a", "shop:1")
	objects, err := s.w.sets(s.w.store).PinImages(t.Context(), []meta.Object{Service("shop", "shop:2", 1, nil)})
	if err != nil {
		t.Fatal(err)
	}
	if image := objects[0].(*v1.Service).Spec.Image; image != "shop:2" {
		t.Errorf("image = %s, want shop:2", image)
	}
}

// A node that a trial has cut off goes back to the sidecar that ran, although the trial has moved its tag there.
func TestTrialPinsTheEarlierSidecar(t *testing.T) {
	w := tagCluster(1)
	web := Service("web", "hello:1", 1, func(s *v1.Service) { s.Spec.Sidecars = []v1.Container{{Name: "vpn", Image: "vpn:1"}} })
	want := "vpn:1@" + w.pushes.resolve("vpn:1")
	put(t, w, web)
	run(t, w, 20*time.Minute)
	w.pushes["vpn:1"]++

	changeOnTrial(t, w, "web", time.Hour, func(s *v1.Service) { s.Spec.Args = []string{"-debug"} })
	run(t, w, time.Minute)

	var got []string
	for _, task := range w.check.tasks {
		if e := task.Spec.Earlier; e != nil {
			got = append(got, e.Template.Sidecars[0].Image)
		}
	}
	if !slices.Equal(got, []string{want}) {
		t.Errorf("the earlier sidecars are %q, want %s", got, want)
	}
	if kept := w.check.services["web"].Status.PreviousContainerImages; !slices.Equal(kept, []string{want}) {
		t.Errorf("nodes keep %q, want %s", kept, want)
	}
}
