//go:build e2e

package node

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
)

// TestTagMeansOneThing follows one tag through restart, delete and apply, the policies, a pull, an outage of the registry and an import.
func TestTagMeansOneThing(t *testing.T) {
	t.Parallel()
	const image = registryAddress + "/hello:1"
	w := newTestNode(t)
	s := newRegistry(w)
	w.start()
	w.ready()
	web := service("web", imageLine("hello:1")+"update: {minHealthyTime: 0s}")
	push := func(label string) string { return s.push("hello:1", helloImage(t, label, "")) }
	last := int64(0)
	runs := func(what, digest string) {
		t.Helper()
		task := w.awaitTask("web", what, func(x *v1.Task) bool { return x.Metadata.UID > last && x.Status.Ready })
		if last = task.Metadata.UID; task.Status.ImageDigest != digest {
			t.Fatalf("%s: it runs %s, want %s", what, task.Status.ImageDigest, digest)
		}
		w.Await("the old task is gone", func() bool { return len(w.list("tasks")) == 1 })
	}

	digest := push("1")
	w.Apply(web)
	runs("new", digest)
	digest = push("2")
	w.Ctl("restart", "service/web")
	runs("after a restart", digest)
	digest = push("3")
	w.Ctl("delete", "service/web")
	w.Apply(web)
	runs("after delete and apply", digest)
	digest = push("4")
	w.Apply(web, "--pull")
	runs("after apply --pull", digest)

	s.close()
	_, warning, err := w.Try("restart", "service/web", "--wait")
	if err != nil {
		t.Fatal(err, warning)
	}
	contains(t, "restart without the registry", warning, "is taken from the cache")
	runs("without the registry", digest)
	s.open()

	push("5")
	w.Ctl("annotate", "service/web", v1.AnnotationPullPolicy+"=IfNotPresent")
	requests := s.requests.Load()
	w.Ctl("restart", "service/web")
	runs("with IfNotPresent", digest)

	w.Ctl("image", "import", "--name", image, artifacts.HelloTar)
	own, err := artifacts.HelloImage(t).Digest()
	if err != nil {
		t.Fatal(err)
	}
	w.Apply(web, "--pull")
	runs("after an import", own.String())
	if n := s.requests.Load() - requests; n != 0 {
		t.Errorf("%d needless requests to the registry", n)
	}
}
