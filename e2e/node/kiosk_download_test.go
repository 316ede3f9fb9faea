//go:build e2e

package node

import (
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

// TestKioskDownloadsFirst changes no service while the image of another one is on its way, also across a kill.
func TestKioskDownloadsFirst(t *testing.T) {
	t.Parallel()
	w, dir := harness.New(t).Add("a"), t.TempDir()
	s := newRegistry(w)
	big := randomLayer(t, 41, 4<<20)
	digest, size := digestOf(t, big)
	s.push("hello:old", helloWithLayers(t, "old"))
	s.push("hello:new", helloWithLayers(t, "new", big))
	s.count.Set(registrytest.Rules{Hold: map[string]int64{digest: size / 2}})
	release := func(name string) {
		api := service("api", imageLine("hello:old")+"\nenv: {RELEASE: "+name+"}")
		write(t, filepath.Join(dir, "shop.yaml"), api+service("till", imageLine("hello:"+name)))
	}
	release("old")
	w.StartAlone("--manifests", dir)
	w.AwaitReady()
	w.AwaitTask("till", "runs", ready)
	release("new")
	w.Await("the status shows the download", func() bool {
		out := w.Ctl("get", "sets", "-o", "wide")
		return strings.Contains(out, ": downloading ") && !strings.Contains(out, "downloading 0 %")
	})
	if w.Service("api").Metadata.Generation != 1 {
		t.Error("the API has changed before the till has its image")
	}
	w.KillWarren()
	s.count.Set(registrytest.Rules{})
	w.StartAlone("--manifests", dir)
	w.AwaitReady()
	w.Await("both change", func() bool {
		return w.Service("api").Metadata.Generation == 2 && strings.HasSuffix(w.Service("till").Spec.Image, ":new")
	})
}
