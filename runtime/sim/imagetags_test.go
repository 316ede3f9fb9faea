package sim

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	imagerecords "warren.io/warren/controllers/images"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

const fullHello = "docker.io/library/hello:1"

func tagCluster(seed uint64) *Cluster {
	return New(Config{Seed: seed, Nodes: 3, Managers: 3, Lag: 100 * time.Millisecond, StepTime: time.Second, LostAnswers: 20})
}

func putRecord(t *testing.T, w *Cluster, spec v1.ImageCopySpec) {
	t.Helper()
	i := meta.New[v1.ImageCopy](v1.ImageCopyKey(spec.Name).Name)
	i.Spec = spec
	if _, err := w.store.Commit(t.Context(), store.Op{Verb: store.Put, Key: i.Key(), Object: i, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
	w.publish()
}

// recordedDigest returns the digest in the record of an image, or "" if there is none.
func recordedDigest(t *testing.T, w *Cluster, name string) string {
	t.Helper()
	o, err := w.store.Get(t.Context(), v1.ImageCopyKey(name))
	if err != nil {
		return ""
	}
	return o.(*v1.ImageCopy).Spec.Digest
}

// restartWith restarts or creates the service web with a policy, and checks which digest all its tasks run then.
func restartWith(t *testing.T, w *Cluster, policy v1.PullPolicy, want, what string) {
	t.Helper()
	put(t, w, Service("web", "hello:1", 3, func(s *v1.Service) {
		s.Metadata.Annotate(v1.AnnotationRestartedAt, w.now.Format(time.RFC3339Nano))
		if policy != "" || w.check.services["web"] != nil { // an empty value removes it
			s.Metadata.Annotations[v1.AnnotationPullPolicy] = string(policy)
		}
	}))
	settle(t, w, 10*time.Minute)
	for _, x := range w.check.tasks {
		if x.Status.ImageDigest != want {
			t.Fatalf("seed %d: %s: %s runs %s, want %s", w.Seed, what, x.Metadata.Name, x.Status.ImageDigest, want)
		}
	}
}

func TestTagMeansOneThing(t *testing.T) {
	for seed := range uint64(5) {
		w := tagCluster(seed)
		push := func() string { w.pushes["hello:1"]++; return w.pushes.resolve("hello:1") }
		first := push()
		restartWith(t, w, "", first, "new")
		pulled := push()
		restartWith(t, w, v1.PullIfNotPresent, first, "what it has run is present")
		putRecord(t, w, v1.ImageCopySpec{Name: fullHello, Digest: pulled, Pulled: true})
		newest := push()
		restartWith(t, w, v1.PullNever, pulled, "somebody has pulled it")
		restartWith(t, w, "", newest, "a restart asks the registry")
		w.managers.ReplaceLeader()
		restartWith(t, w, v1.PullIfNotPresent, newest, "an earlier pull does not take it back")
		own := w.pushes.resolve("own")
		putRecord(t, w, v1.ImageCopySpec{Name: fullHello, Digest: own, Imported: true})
		restartWith(t, w, v1.PullAlways, own, "what was pushed to the cluster wins")
		if err := silent(w); err != nil {
			t.Fatal(err)
		}
	}
}

// A pull is newer than the tasks that were there before it.
func TestPullOutlastsOlderTasks(t *testing.T) {
	w := tagCluster(1)
	restartWith(t, w, "", w.pushes.resolve("hello:1"), "new")
	putRecord(t, w, v1.ImageCopySpec{Name: fullHello, Digest: "sha256:pulled", Pulled: true})
	run(t, w, time.Minute)
	if got := recordedDigest(t, w, fullHello); got != "sha256:pulled" {
		t.Errorf("the record has %s", got)
	}
}

// The record of an image that a manager has deleted for lack of space ends, even if the manager is cut off then; that of a pinned one, and
// that of the next import, stay.
func TestCollectedImages(t *testing.T) {
	for seed := range uint64(5) {
		w, collected := tagCluster(seed), &imagerecords.Collected{}
		n := w.nodes[0]
		n.equip = func(a *equipment) { a.Node.Role, a.Copies, a.Collected = v1.RoleManager, noCopies{}, collected }
		n.boot()
		putRecord(t, w, v1.ImageCopySpec{Name: fullHello, Digest: "sha256:a", Imported: true})
		putRecord(t, w, v1.ImageCopySpec{Name: "pinned", Digest: "sha256:b", Pinned: true})
		run(t, w, 10*time.Second)
		w.Cut(0, 5*time.Second)
		collected.Add([]string{fullHello, "pinned"})
		n.engine.Enqueue(imagerecords.CollectedName, "")
		n.engine.TakeRequests()
		n.activate()
		run(t, w, time.Minute)
		if got, pinned := recordedDigest(t, w, fullHello), recordedDigest(t, w, "pinned"); got != "" || pinned == "" {
			t.Fatalf("seed %d: the records have %q and %q", seed, got, pinned)
		}
		putRecord(t, w, v1.ImageCopySpec{Name: fullHello, Digest: "sha256:c", Imported: true})
		run(t, w, time.Minute)
		if recordedDigest(t, w, fullHello) == "" {
			t.Fatalf("seed %d: the record of the next import has ended", seed)
		}
	}
}

type noCopies struct{}

func (noCopies) SetImageCopies([]host.ImageCopy) {}
