//go:build e2e

package gateway

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"log"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/images/registry/registrytest"
)

const registryAddress = "127.0.0.1:5000"

// TestReleaseThatDoesNotFit gives the till an image that is small on the link, and larger than the disk when it is unpacked.
func TestReleaseThatDoesNotFit(t *testing.T) {
	t.Parallel()
	node, machine := twin(t, "1200M")
	shop := Open(t, machine)
	const release = registryAddress + "/till:2"
	count, layerSize := publish(t, node, release, 1500<<20)
	free := func() int {
		n, _ := strconv.Atoi(shop.in(t).Sh("df -BM --output=avail $WARREN_DATA_DIR | tr -dc 0-9"))
		return n
	}
	before := free()

	old := "till:\n    image: warren.io/notes:1"
	shop.apply(t, strings.Replace(shopFile, old, "till:\n    deploy: {update_config: {failure_action: rollback}}\n    image: "+release, 1))
	least := before
	var rollout v1.Rollout
	shop.in(t).Await("the release is rolled back", func() bool {
		least = min(least, free())
		for _, svc := range harness.Items[v1.Service](node, "services") {
			if svc.Metadata.Name == "shop-till" && svc.Status.Rollout != nil {
				rollout = *svc.Status.Rollout
			}
		}
		return rollout.Phase == v1.RolledBack && len(shop.tasks(t)) == 3
	})
	shop.awaitSales(t, 50)
	shop.check(t)

	why := shop.in(t).Try("warrenctl why service/shop-till").Out
	t.Logf("%d MiB were free, at least %d meanwhile, and %d are now\n%s", before, least, free(), why)
	if !strings.Contains(why, "it needs at least 150") || !strings.Contains(why, "of free disk space") || strings.Contains(why, "volumes") {
		t.Errorf("why does not give the sizes, or blames the volumes:\n%s", why)
	}
	if least < 64 || free() < before-32 {
		t.Error("the release has taken the room of the shop, or has kept some")
	}
	if sent := count.Sent(""); sent > layerSize*11/10 {
		t.Errorf("%d bytes were downloaded for a layer of %d", sent, layerSize)
	}
	if events := shop.in(t).Sh("warrenctl events"); strings.Contains(events, "RolledForward") {
		t.Errorf("the release was tried again without more room:\n%s", events)
	}
}

// publish starts a registry on the loopback device of a node. Its image has one file of zeros.
func publish(t *testing.T, n *harness.Node, image string, size int64) (_ *registrytest.Registry, layerSize int64) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	count := registrytest.New(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	n.Serve(registryAddress, count)

	// A gzip file may have many members, so that a mebibyte has to be compressed only once.
	compress := func(data []byte) []byte {
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		w.Write(data)
		check(w.Close())
		return out.Bytes()
	}
	var header bytes.Buffer
	check(tar.NewWriter(&header).WriteHeader(&tar.Header{Name: "model", Mode: 0o644, Size: size}))
	blob := append(compress(header.Bytes()), bytes.Repeat(compress(make([]byte, 1<<20)), int(size>>20)+1)...)
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(blob)), nil })
	check(err)
	img, err := mutate.ConfigFile(empty.Image, &ggcr.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: ggcr.RootFS{Type: "layers"}})
	check(err)
	img, err = mutate.AppendLayers(img, layer)
	check(err)
	ref, err := name.ParseReference(image, name.Insecure)
	check(err)
	check(remote.Write(ref, img, remote.WithTransport(&http.Transport{DialContext: n.Dial})))
	return count, int64(len(blob))
}
