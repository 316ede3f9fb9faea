//go:build e2e

package containerd

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"warren.io/warren/runtime/host/containerd/images"
)

func TestCommitsOfAPull(t *testing.T) {
	w, r := newHarness(t), newRegistry(t, "", "")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	lastCommit := func() uint64 {
		path := filepath.Join(w.host.paths.containerdRoot, "io.containerd.metadata.v1.bolt", "meta.db")
		data, err := os.ReadFile(path)
		check(err)
		const at = 64 // in each of bbolt's two meta pages
		return max(binary.NativeEndian.Uint64(data[at:]), binary.NativeEndian.Uint64(data[os.Getpagesize()+at:]))
	}
	img, err := random.Image(100, 8)
	check(err)
	img, err = mutate.ConfigFile(img, withConfig(img, runtime.GOARCH))
	check(err)
	pullWithNewLayer := func(name string) (commits uint64) {
		layer, err := random.Layer(100, types.DockerLayer)
		check(err)
		next, err := mutate.AppendLayers(img, layer)
		check(err)
		r.push(name, next)
		ref := r.address + "/" + name
		before := lastCommit()
		_, err = w.host.imageStore.Pull(w.host.ctx, ref, "", images.Origin{}, nil, func(*images.Image) {})
		check(err)
		return lastCommit() - before
	}
	pullWithNewLayer("app:1")
	const want = 15
	got := min(pullWithNewLayer("app:2"), pullWithNewLayer("app:3")) // containerd's collector may add one
	if got > want+1 {
		t.Errorf("commits = %d, want %d", got, want)
	}
}
