package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	spec "github.com/opencontainers/image-spec/specs-go/v1"
)

// measureImport alternates between imports by warrenctl and tar, both until the parts of the archive and the files of the layers are on
// disk. tar checks no digests, and leaves the layers to gzip, one after the other.
func measureImport(ctx context.Context, b *bench) {
	n := b.startNode(ctx, b.network(), "import")
	dir := must(os.MkdirTemp(filepath.Dir(n.host.DataDir), "import-"))
	var ours, bare, whole, ratios []float64
	var a archive
	for i := range b.rounds(5, 2) {
		a = newArchive(dir, i)
		took := timeSynced(dir, func() { b.runCtl(ctx, n, "image", "import", a.path) })
		first, both := a.byTar(ctx, dir)
		ours, bare, whole = append(ours, a.rate(took)), append(bare, a.rate(first)), append(whole, a.rate(both))
		ratios = append(ratios, took.Seconds()/both.Seconds())
		b.runCtl(ctx, n, "image", "rm", a.name)
		check(os.Remove(a.path))
	}
	b.report.add(
		row{Name: "image import", Value: median(ours), Unit: "MB/s", Samples: len(ours),
			Note: fmt.Sprintf("an archive of %d MiB, of the archive's bytes; %d MiB in 200 files when unpacked, which an import does", a.size/mib, a.plain/mib)},
		row{Name: "tar -x of the same archive", Value: median(bare), Unit: "MB/s", Samples: len(bare), Note: "interleaved; checks, unpacks and syncs nothing"},
		row{Name: "tar -x of it and of its layers", Value: median(whole), Unit: "MB/s", Samples: len(whole), Note: "interleaved; synced, checks no digests"},
		row{Name: "import over the latter", Value: median(ratios), Unit: "x", Samples: len(ratios)},
	)
}

func (a archive) rate(d time.Duration) float64 { return float64(a.size) / 1e6 / d.Seconds() }

// byTar unpacks the archive, and then its layers.
func (a archive) byTar(ctx context.Context, dir string) (first, both time.Duration) {
	to := filepath.Join(dir, "tar")
	check(os.Mkdir(to, 0o755))
	defer os.RemoveAll(to)
	both = timeSynced(dir, func() {
		first = timed(func() { must(output(exec.CommandContext(ctx, "tar", "-x", "-f", a.path, "-C", to))) })
		for _, l := range a.layers {
			must(output(exec.CommandContext(ctx, "tar", "-x", "-z", "-f", filepath.Join(to, "blobs", "sha256", l), "-C", to)))
		}
	})
	return first, both
}

// archive is an OCI image archive.
type archive struct {
	path   string
	name   string
	size   int64 // of the archive
	plain  int64 // of the layers' files
	layers []string
}

const layerSize = 100 * mib

// newArchive makes an archive with a layer that compresses well and one that does not.
func newArchive(dir string, number int) archive {
	return archiveOf(dir, number, layerSize, randomBytes, randomWords)
}

// archiveOf makes an archive with a layer of size bytes for each way to fill it. The content depends on number.
func archiveOf(dir string, number int, size int64, layers ...func(*rand.Rand, []byte)) archive {
	a := archive{path: filepath.Join(dir, fmt.Sprintf("image-%d.tar", number)), name: fmt.Sprintf("warren.io/bench:%d", number)}
	random := rand.New(rand.NewPCG(uint64(number), 1))
	config := spec.Image{Platform: spec.Platform{OS: "linux", Architecture: runtime.GOARCH}, RootFS: spec.RootFS{Type: "layers"}}
	manifest := spec.Manifest{Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: spec.MediaTypeImageManifest}
	blobs := blobSet{}
	for i, fill := range layers {
		plain, packed := layer(fmt.Sprintf("part%d", i), size, random, fill)
		d := blobs.keep(spec.MediaTypeImageLayerGzip, packed)
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, plain)
		manifest.Layers, a.layers, a.plain = append(manifest.Layers, d), append(a.layers, d.Digest.Encoded()), a.plain+size
	}
	a.write(blobs, manifest, config)
	return a
}

// layer packs files of 1 MiB each.
func layer(name string, size int64, random *rand.Rand, fill func(*rand.Rand, []byte)) (plain digest.Digest, packed []byte) {
	var out bytes.Buffer
	sum := digest.SHA256.Digester()
	z := must(gzip.NewWriterLevel(&out, gzip.BestSpeed))
	t := tar.NewWriter(io.MultiWriter(z, sum.Hash()))
	data := make([]byte, mib)
	for i := range int(size / mib) {
		fill(random, data)
		put(t, fmt.Sprintf("%s-%d", name, i), data)
	}
	check(t.Close(), z.Close())
	return sum.Digest(), out.Bytes()
}

func put(t *tar.Writer, name string, data []byte) {
	check(t.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data)), Format: tar.FormatUSTAR}))
	must(t.Write(data))
}

// randomBytes fills data with bytes that cannot be compressed.
func randomBytes(random *rand.Rand, data []byte) {
	for i := 0; i+8 <= len(data); i += 8 {
		n := random.Uint64()
		for j := range 8 {
			data[i+j] = byte(n >> (8 * j))
		}
	}
}

// randomWords fills data with text of a thousand words.
func randomWords(random *rand.Rand, data []byte) {
	for i := 0; i < len(data); {
		i += copy(data[i:], fmt.Appendf(nil, "word%d ", random.IntN(1000)))
	}
}

// blobSet has the files of an archive, by path.
type blobSet map[string][]byte

func (s blobSet) keep(mediaType string, data []byte) spec.Descriptor {
	d := digest.FromBytes(data)
	s[blobPath(d)] = data
	return spec.Descriptor{MediaType: mediaType, Digest: d, Size: int64(len(data))}
}

// write completes the image whose layers are in blobs.
func (a *archive) write(blobs blobSet, manifest spec.Manifest, config spec.Image) {
	manifest.Config = blobs.keep(spec.MediaTypeImageConfig, must(json.Marshal(config)))
	about := blobs.keep(spec.MediaTypeImageManifest, must(json.Marshal(manifest)))
	about.Annotations = map[string]string{"io.containerd.image.name": a.name}
	blobs[spec.ImageLayoutFile] = must(json.Marshal(spec.ImageLayout{Version: spec.ImageLayoutVersion}))
	blobs[spec.ImageIndexFile] = must(json.Marshal(spec.Index{Versioned: manifest.Versioned, Manifests: []spec.Descriptor{about}}))
	f := must(os.Create(a.path))
	defer f.Close()
	t := tar.NewWriter(f)
	for name, data := range blobs {
		put(t, name, data)
	}
	check(t.Close(), f.Sync())
	a.size = must(f.Stat()).Size()
}
