package main

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"warren.io/warren/e2e/testbed"
)

const (
	toolImage = "warren.io/busybox:1"
	// toolRegistry is on the loopback interface of each host, where neither peer asks for TLS.
	toolRegistry = "127.0.0.1:5000"
)

// toolImages are busybox, and large images on top of it that no peer has seen before.
type toolImages struct {
	small, large string // archives as from docker save
	largeName    string

	base     ggcr.Image
	registry *httptest.Server
	made     map[string]bool // by tag
}

func newToolImages(ctx context.Context, b *bench, dir string, hosts ...*testbed.Host) *toolImages {
	must(output(exec.CommandContext(ctx, "hack/fixtures/busybox")))
	x := &toolImages{small: filepath.Join(dir, "small.tar"), large: filepath.Join(dir, "large.tar"),
		largeName: toolRegistry + "/large", base: busybox(), made: map[string]bool{}}
	check(tarball.WriteToFile(x.small, must(name.NewTag(toolImage)), x.base))
	blobs := registry.NewDiskBlobHandler(must(os.MkdirTemp(dir, "registry-")))
	handler := registry.New(registry.WithBlobHandler(blobs), registry.Logger(log.New(io.Discard, "", 0)))
	x.registry = httptest.NewServer(handler)
	b.cleanup(func() error { x.registry.Close(); return nil })
	for _, h := range hosts {
		var l net.Listener
		check(h.Do(func() (err error) { l, err = new(net.ListenConfig).Listen(ctx, "tcp", toolRegistry); return err }))
		server := &http.Server{Handler: handler, ReadHeaderTimeout: patience}
		go func() { _ = server.Serve(l) }()
		b.cleanup(server.Close)
	}
	return x
}

func busybox() ggcr.Image {
	var files bytes.Buffer
	t, program := tar.NewWriter(&files), must(os.ReadFile(".build/busybox/bin/busybox"))
	check(t.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "bin/", Mode: 0o755}))
	check(t.WriteHeader(&tar.Header{Name: "bin/busybox", Mode: 0o755, Size: int64(len(program))}))
	must(t.Write(program))
	for _, applet := range []string{"dd", "seq", "sh", "sleep", "true"} {
		check(t.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: "bin/" + applet, Linkname: "busybox"}))
	}
	check(t.Close())
	config := &ggcr.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: ggcr.RootFS{Type: "layers"},
		Config: ggcr.Config{Env: []string{"PATH=/bin"}}}
	return withLayer(must(mutate.ConfigFile(empty.Image, config)), files.Bytes())
}

func withLayer(base ggcr.Image, data []byte) ggcr.Image {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
	return must(mutate.AppendLayers(base, must(tarball.LayerFromOpener(open))))
}

// next returns an image of 300 MiB of files, of which a third does not compress.
func (x *toolImages) next(tag string) ggcr.Image {
	x.made[tag] = true
	image, random := x.base, rand.New(rand.NewPCG(uint64(len(x.made)), 2))
	for i, fill := range []func(*rand.Rand, []byte){randomBytes, randomWords, randomWords} {
		_, packed := layer(fmt.Sprint("part", i), layerSize, random, fill)
		image = withLayer(image, packed)
	}
	return image
}

// save writes the archive of a round, which both peers get.
func (x *toolImages) save(round int) {
	if tag := fmt.Sprint(round); !x.made[tag] {
		check(tarball.WriteToFile(x.large, must(name.NewTag(x.largeName+":"+tag)), x.next(tag)))
	}
}

// push is like save, for the registry.
func (x *toolImages) push(round int) {
	if tag := fmt.Sprint("pushed-", round); !x.made[tag] {
		check(remote.Write(must(name.NewTag(x.registry.Listener.Addr().String()+"/large:"+tag)), x.next(tag)))
	}
}
