//go:build e2e

package node

import (
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// A registry that keeps only what its tags mean may lose an image while a thin link still fetches it. The service then runs what came in its place.
func TestImageIsReplacedDuringPull(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	big := randomLayer(t, 7, 4<<20)
	layer, size := digestOf(t, big)
	old := s.push("hello:latest", helloWithLayers(t, "old", big))
	s.count.Set(registrytest.Rules{Hold: map[string]int64{layer: size / 2}})
	w.StartAlone()
	w.AwaitReady()
	w.Apply(service("web", imageLine("hello:latest")+"replicas: 2"))
	w.Await("half of the layer is here, and the digest is known", func() bool {
		all := w.CurrentTasks("web")
		return s.count.Sent(layer) == size/2 && len(all) == 2 && all[1].Spec.ImageDigest == old
	})

	fresh := s.push("hello:latest", helloImage(t, "new", ""))
	ref, err := name.ParseReference(s.address + "/hello@" + old)
	if err == nil {
		err = remote.Delete(ref, remote.WithTransport(w.Browser().Transport))
	}
	if err != nil {
		t.Fatal(err)
	}
	s.count.Set(registrytest.Rules{Lose: map[string]int64{layer: 0}})
	s.close()
	s.open()
	w.Await("both run the new image", func() bool {
		all := w.CurrentTasks("web")
		return len(all) == 2 && ready(all[0]) && ready(all[1]) && all[0].Status.ImageDigest == fresh && all[1].Status.ImageDigest == fresh
	})
}
