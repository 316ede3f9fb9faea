package main

import (
	"bufio"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// deltaCases are the updates that hack/bench/delta-layers makes.
var deltaCases = []struct{ folder, title string }{{"go", "Go program"}, {"debian", "Debian base"}, {"node", "Node application"}}

// measureDeltas counts the bytes that an update costs the link of a node, with deltas and without.
func measureDeltas(ctx context.Context, b *bench) {
	must(output(exec.CommandContext(ctx, "hack/deps", "deltas")))
	for _, c := range deltaCases {
		must(output(exec.CommandContext(ctx, "hack/bench/delta-layers", c.folder)))
		check(b.run(ctx, func(ctx context.Context, b *bench) { b.compareUpdates(ctx, c.title, ".build/deltas/"+c.folder) }))
	}
	if !b.quick {
		b.measureLargeDelta(ctx)
	}
}

// compareUpdates updates a service on one node before the deltas are published, and on another node after that.
func (b *bench) compareUpdates(ctx context.Context, title, dir string) {
	p := b.newPipeline()
	// A virtual cable carries 64 KiB under one header. With this limit, each packet is counted as on a real link.
	must(output(p.host.Command(ctx, "ip", "link", "set", "eth0", "gso_max_segs", "1")))
	var digests []string
	for _, version := range []string{"1", "2"} {
		var layers []ggcr.Layer
		for _, archive := range must(filepath.Glob(filepath.Join(dir, version, "*.tar"))) {
			layers = append(layers, p.gzipLayer(func(w io.Writer) { must(w.Write(must(os.ReadFile(archive)))) }))
		}
		digests = append(digests, p.push(ctx, version, layers...))
	}
	update := func(nodeName string) (bytes float64, took time.Duration) {
		n := p.startNode(ctx, must(p.bed.AddHost(nodeName)))
		n.deploy(ctx, p.image("1"), digests[0])
		before := linkBytes(n.host)
		took = timed(func() { n.deploy(ctx, p.image("2"), digests[1]) })
		return float64(linkBytes(n.host) - before), took
	}
	plain, plainTime := update("plain")
	publishTime := timed(func() { must(output(p.deltaCommand(ctx))) })
	delta, deltaTime := update("delta")

	var patches float64
	for _, patch := range must(filepath.Glob(filepath.Join(dir, "2", "*.patch"))) {
		patches += float64(must(os.Stat(patch)).Size())
	}
	change := strings.TrimSpace(string(must(os.ReadFile(filepath.Join(dir, "change")))))
	b.report.add(
		row{Name: title + ", ordinary pull", Value: plain / 1e3, Unit: "kB", Note: fmt.Sprintf("updated in %.1f s; %s", plainTime.Seconds(), change)},
		row{Name: title + ", with deltas", Value: delta / 1e3, Unit: "kB",
			Note: fmt.Sprintf("updated in %.1f s; image delta took %.1f s", deltaTime.Seconds(), publishTime.Seconds())},
		row{Name: title + ", zstd -19 --patch-from", Value: patches / 1e3, Unit: "kB",
			Note: fmt.Sprintf("the files alone; the ordinary pull is %.1f times that, and the one with deltas %.2f", plain/patches, delta/patches)},
		row{Name: title + ", ordinary pull over deltas", Value: plain / delta, Unit: "x", Min: 20, Hard: true},
	)
}

// pipeline pushes the versions of an image to a registry on a host of its own.
type pipeline struct {
	b       *bench
	bed     *testbed.Network
	host    *testbed.Host
	dir     string // for its files
	address string // of the registry, for nodes
	local   string // and for the pipeline
}

func (b *bench) newPipeline() *pipeline {
	p := &pipeline{b: b, bed: b.network()}
	p.host = must(p.bed.AddHost("registry"))
	p.dir, p.address = p.host.DataDir, p.host.Address.Addr().String()+":5000"
	// The blobs are in memory. The library's store on disk hashes one before each answer, longer than a node waits.
	handler := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	var listener net.Listener
	check(p.host.Do(func() (err error) { listener, err = net.Listen("tcp4", p.address); return err }))
	forNodes := &http.Server{Handler: handler, ReadHeaderTimeout: patience}
	go func() { _ = forNodes.Serve(listener) }()
	local := httptest.NewServer(handler)
	b.cleanup(func() error { local.Close(); return forNodes.Close() })
	p.local = local.Listener.Addr().String()
	return p
}

// gzipLayer compresses a tar archive as docker push does.
func (p *pipeline) gzipLayer(writeArchive func(io.Writer)) ggcr.Layer {
	f := must(os.CreateTemp(p.dir, "layer-"))
	defer f.Close()
	buffered := bufio.NewWriter(f)
	z := gzip.NewWriter(buffered)
	writeArchive(z)
	check(z.Close(), buffered.Flush())
	return must(tarball.LayerFromFile(f.Name(), tarball.WithMediaType(types.OCILayer)))
}

// push pushes the demo's image with more layers, and returns its digest. The demo stands for the layers that stay the
// same, and gives every case a program to run.
func (p *pipeline) push(ctx context.Context, version string, layers ...ggcr.Layer) string {
	dir := must(os.MkdirTemp(p.dir, "demo-"))
	must(output(exec.CommandContext(ctx, "tar", "-xf", p.b.image, "-C", dir)))
	index := must(layout.ImageIndexFromPath(dir))
	demo := must(index.Image(must(index.IndexManifest()).Manifests[0].Digest))
	img := must(mutate.AppendLayers(demo, layers...))
	check(remote.Write(must(name.ParseReference(p.local+"/app:"+version)), img, remote.WithContext(ctx)))
	return must(img.Digest()).String()
}

// image returns what nodes call a version.
func (p *pipeline) image(version string) string { return p.address + "/app:" + version }

func (p *pipeline) deltaCommand(ctx context.Context) *exec.Cmd {
	return exec.CommandContext(ctx, p.b.warrenctl, "image", "delta", "--plain-http", p.local+"/app:2")
}

// startNode starts a cluster of one node, so that nothing but images crosses its link.
func (p *pipeline) startNode(ctx context.Context, h *testbed.Host) *node {
	return must(p.b.startWarren(ctx, h, "run", "--node-name", h.Name, "--registry-mirror", p.address+"=http://"+p.address))
}

// deploy creates or updates a service, and waits until it runs an image.
func (n *node) deploy(ctx context.Context, image, digest string) {
	w := n.watch(ctx)
	defer w.end()
	s := service("app", 1)
	if w.services["app"] != nil {
		s = get[v1.Service](ctx, n, "app")
	}
	s.Spec.Image = image
	n.put(ctx, s)
	w.until(func(v view) bool {
		return v.count(func(t *v1.Task) bool { return t.Status.Ready && t.Status.ImageDigest == digest }) > 0
	})
}
