package server

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// layerNode knows the diff ID of at most one compressed blob.
type layerNode struct {
	fake.API
	diffID, compressed string
	garbage            string
}

func (n layerNode) ImageRegistry() (host.ImageRegistry, error) {
	return collecting{n.Registry, n.garbage}, nil
}

func (n layerNode) FindLayer(_ context.Context, diffID string) (string, error) {
	if diffID != n.diffID {
		return "", host.ErrNotFound
	}
	return n.compressed, nil
}

// collecting loses a blob just as it is to be held.
type collecting struct {
	*fake.Registry
	garbage string
}

func (c collecting) HoldBlob(ctx context.Context, repository, sum string) error {
	delete(c.Blobs, c.garbage)
	return c.Registry.HoldBlob(ctx, repository, sum)
}

// filesImport keeps the files of an archive, by name.
type filesImport struct {
	host.Images
	files map[string][]byte
}

func (i filesImport) ImportImage(_ context.Context, r io.Reader, _ host.ImportOptions) ([]host.Image, error) {
	plain, err := ociarchive.Decompress(r)
	if err != nil {
		return nil, err
	}
	defer plain.Close()
	for files := tar.NewReader(plain); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		if i.files[h.Name], err = io.ReadAll(files); err != nil {
			return nil, err
		}
	}
}

// layer returns the digest of the layer in the manifest of the first image.
func (i filesImport) layer() string {
	var index ocispec.Index
	var manifest ocispec.Manifest
	if json.Unmarshal(i.files["index.json"], &index) != nil || len(index.Manifests) == 0 {
		return ""
	}
	if json.Unmarshal(i.files["blobs/sha256/"+index.Manifests[0].Digest.Encoded()], &manifest) != nil {
		return ""
	}
	return manifest.Layers[0].Digest.String()
}

func tarOf(files map[string]string) []byte {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, data := range files {
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data))})
		_, _ = io.WriteString(w, data)
	}
	_ = w.Close()
	return archive.Bytes()
}

func dockerArchiveOf(layer []byte) []byte {
	return tarOf(map[string]string{"0/layer.tar": string(layer), "config.json": "{}",
		"manifest.json": `[{"Config": "config.json", "RepoTags": ["app"], "Layers": ["0/layer.tar"]}]`})
}

func ociArchiveOf(layer []byte) []byte {
	manifest := fmt.Sprintf(`{"layers": [{"digest": %q}]}`, digest.FromBytes(layer))
	return tarOf(map[string]string{
		"oci-layout": `{"imageLayoutVersion": "1.0.0"}`,
		"index.json": fmt.Sprintf(`{"manifests": [{"digest": %q}]}`, digest.FromString(manifest)),

		"blobs/sha256/" + digest.FromString(manifest).Encoded(): manifest,
		"blobs/sha256/" + digest.FromBytes(layer).Encoded():     string(layer),
	})
}

func gzipped(data []byte, level int) []byte {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, level)
	_, _ = w.Write(data)
	_ = w.Close()
	return out.Bytes()
}

func TestImportLeavesOutLayers(t *testing.T) {
	const noiseSize, headers = 400_000, 4000
	noise := make([]byte, noiseSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	plain := slices.Concat(noise, make([]byte, 4*noiseSize))
	next := append([]byte("one more line"), plain...)
	packed, repacked := gzipped(plain, gzip.BestCompression), gzipped(plain, gzip.BestSpeed)
	for name, x := range map[string]struct {
		archive, earlier []byte
		hasPacked        bool
		hasGarbage       bool   // plain, which no image has
		begun            []byte // of the upload of plain
		want             []byte // the layer of the image
		most             int    // bytes sent, without headers
		note             string
	}{
		"a new layer":           {archive: dockerArchiveOf(plain), want: plain, most: noiseSize},
		"a begun layer":         {archive: ociArchiveOf(plain), begun: plain[:300_000], want: plain, most: noiseSize - 300_000},
		"a spoiled first part":  {archive: ociArchiveOf(plain), begun: make([]byte, 300_000), want: plain, most: 2*noiseSize - 300_000},
		"the same blob":         {archive: ociArchiveOf(packed), hasPacked: true, want: packed},
		"no digest, plain":      {archive: dockerArchiveOf(plain), hasPacked: true, want: packed},
		"a blob that goes":      {archive: dockerArchiveOf(plain), hasPacked: true, hasGarbage: true, want: packed},
		"no digest, other gzip": {archive: dockerArchiveOf(repacked), hasPacked: true, want: packed},
		"a digest, plain":       {archive: ociArchiveOf(plain), hasPacked: true, want: plain},
		"a digest, begun":       {archive: ociArchiveOf(plain), hasPacked: true, begun: plain[:1000], want: plain},
		"a digest, other gzip":  {archive: ociArchiveOf(repacked), hasPacked: true, want: repacked, most: len(repacked), note: "another compression"},
		"a plain base":          {archive: ociArchiveOf(next), earlier: dockerArchiveOf(plain), hasPacked: true, want: next},
		"a base in other gzip":  {archive: dockerArchiveOf(next), earlier: ociArchiveOf(repacked), hasPacked: true, want: next},
		"no base":               {archive: ociArchiveOf(next), earlier: ociArchiveOf(plain), want: next, most: noiseSize, note: "no layer of an earlier"},
	} {
		blobs, imported := fake.NewRegistry(), filesImport{files: map[string][]byte{}}
		node := layerNode{API: fake.API{Registry: blobs, Images: imported}}
		blobs.Uploads[digest.FromBytes(plain).String()] = bytes.Clone(x.begun)
		if x.hasPacked {
			node.diffID, node.compressed = digest.FromBytes(plain).String(), digest.FromBytes(packed).String()
			blobs.Blobs[node.compressed] = packed
		}
		if x.hasGarbage {
			blobs.Blobs[node.diffID], node.garbage = plain, node.diffID
		}
		note := ""
		d := client.DeltaImport{
			Archive: sectionOf(x.archive), Plain: sectionOf(x.archive), TempDir: t.TempDir(),
			Reached: func(_, _ int64) {}, SendsWhole: func(_ string, cause error) { note += cause.Error() },
		}
		if x.earlier != nil {
			d.Earlier = append(d.Earlier, sectionOf(x.earlier))
		}
		c := newCluster(t, func(cfg *Config) { cfg.Hosts = node })
		_, got, err := c.login(t, v1.RoleOperator, "olga").Host.ImportWithDeltas(t.Context(), d, host.ImportOptions{})
		if err != nil || !strings.Contains(note, x.note) || (note == "") != (x.note == "") {
			t.Errorf("%s: error %v, and the note %q; want %q", name, err, note, x.note)
		}
		if got.Sent > int64(x.most+headers) {
			t.Errorf("%s: sent %d bytes, want at most %d and the headers", name, got.Sent, x.most)
		}
		want := digest.FromBytes(x.want)
		isThere := bytes.Equal(blobs.Blobs[want.String()], x.want) || bytes.Equal(imported.files["blobs/sha256/"+want.Encoded()], x.want)
		if imported.layer() != want.String() || !isThere {
			t.Errorf("%s: the image has the layer %s, want %s; the node has that: %v", name, imported.layer(), want, isThere)
		}
	}
}

func TestLayerCallsAreLimitedAndImportsAreNot(t *testing.T) {
	blobs, imported := fake.NewRegistry(), filesImport{files: map[string][]byte{}}
	files := map[string]string{"config.json": "{}"}
	var digests []string
	for i := range deltas.MaxDigests + 1 {
		layer := bytes.Repeat(fmt.Appendf(nil, "%4d", i), deltas.MinLayer/4)
		sum := digest.FromBytes(layer).String()
		digests, blobs.Blobs[sum], files[sum] = append(digests, sum), layer, string(layer)
	}
	names, _ := json.Marshal(digests)
	files["manifest.json"] = fmt.Sprintf(`[{"Config": "config.json", "RepoTags": ["app"], "Layers": %s}]`, names)
	c := newCluster(t, func(cfg *Config) { cfg.Hosts = layerNode{API: fake.API{Registry: blobs, Images: imported}} })
	h := c.login(t, v1.RoleOperator, "olga").Host

	_, notFound := h.Layers().Find(t.Context(), &rpc.FindLayersRequest{Digests: digests})
	_, notHeld := h.Layers().Hold(t.Context(), &rpc.HoldLayersRequest{Digests: digests})
	for _, err := range []error{notFound, notHeld} {
		if err == nil || !strings.Contains(err.Error(), "at most 256") {
			t.Errorf("a call with too many digests: %v", err)
		}
	}
	archive := sectionOf(tarOf(files))
	d := client.DeltaImport{Archive: archive, Plain: archive, TempDir: t.TempDir(), Reached: func(_, _ int64) {}}
	if _, _, err := h.ImportWithDeltas(t.Context(), d, host.ImportOptions{}); err != nil || imported.layer() != digests[0] {
		t.Fatalf("the image has the layer %q: %v", imported.layer(), err)
	}
	for _, sum := range digests {
		if imported.files["blobs/sha256/"+digest.Digest(sum).Encoded()] != nil {
			t.Errorf("%s was sent, although the node has it", sum)
		}
	}
}
