package server

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/host/images/deltas"
)

func sectionOf(data []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
}

func archiveWithLayer(t *testing.T, layer []byte) []byte {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	_ = w.WriteHeader(&tar.Header{Name: "0123/layer.tar", Size: int64(len(layer))})
	if _, err := w.Write(layer); errors.Join(err, w.Close()) != nil {
		t.Fatalf("cannot write the archive: %v", err)
	}
	return archive.Bytes()
}

func deltaBetween(t *testing.T, base, layer []byte) []byte {
	t.Helper()
	e, err := deltas.NewEncoder(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	blob := func(data []byte) deltas.Blob {
		return deltas.Blob{Digest: digest.FromBytes(data), Size: int64(len(data)), Data: bytes.NewReader(data)}
	}
	result, err := e.Encode(t.Context(), blob(layer), []deltas.Blob{blob(base)})
	if err != nil {
		t.Fatal(err)
	}
	delta, err := os.ReadFile(result.File)
	if err != nil {
		t.Fatal(err)
	}
	return delta
}

func TestImportWithDeltas(t *testing.T) {
	const size, changed, headers = 400_000, 40_000, 4000
	noise := make([]byte, 2*size+changed)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	base, unrelated := noise[:size], noise[size+changed:]
	layer := slices.Concat(base[:size/2], noise[size:size+changed], base[size/2:])
	delta := deltaBetween(t, base, layer)
	for name, x := range map[string]struct {
		earlier, stored []byte // the layer in the earlier archive, and what the node has under its digest
		begun           []byte // of the delta
		sent            int    // without headers
		whole           string // the cause
	}{
		"a delta":               {earlier: base, stored: base, sent: len(delta)},
		"a begun delta":         {earlier: base, stored: base, begun: bytes.Clone(delta[:30_000]), sent: len(delta) - 30_000},
		"a spoiled first part":  {earlier: base, stored: base, begun: make([]byte, 30_000), sent: 2*len(delta) - 30_000},
		"the layer is there":    {earlier: layer, stored: layer},
		"no base":               {earlier: base, sent: len(layer), whole: "has no layer of an earlier archive"},
		"a damaged base":        {earlier: base, stored: unrelated, sent: len(delta) + len(layer), whole: "has refused its delta"},
		"a base of other files": {earlier: unrelated, stored: unrelated, sent: len(layer), whole: "too little in common"},
	} {
		blobs, archive := fake.NewRegistry(), archiveWithLayer(t, layer)
		blobs.Uploads[digest.FromBytes(delta).String()] = x.begun
		if x.stored != nil {
			blobs.Blobs[digest.FromBytes(x.earlier).String()] = x.stored
		}
		c := newCluster(t, func(cfg *Config) { cfg.Hosts = fake.API{Registry: blobs, Images: exactImport{want: archive}} })
		whole := ""
		_, got, err := c.dial(t).Host.ImportWithDeltas(t.Context(), client.DeltaImport{
			Archive: sectionOf(archive), Plain: sectionOf(archive), TempDir: t.TempDir(),
			Earlier:    []*io.SectionReader{sectionOf(archiveWithLayer(t, x.earlier))},
			Reached:    func(_, _ int64) {},
			SendsWhole: func(_ string, cause error) { whole += fmt.Sprint(cause) },
		}, host.ImportOptions{})
		if err != nil || !strings.Contains(whole, x.whole) || (whole == "") != (x.whole == "") {
			t.Errorf("%s: error %v, and sent whole because %q; want %q", name, err, whole, x.whole)
		}
		if more := int(got.Sent) - x.sent; more < 0 || more > headers {
			t.Errorf("%s: sent %d bytes, want %d and the headers", name, got.Sent, x.sent)
		}
		if usesDelta := x.whole == "" && x.sent > 0; (got.Saved > 0) != usesDelta || int(got.Saved) > len(layer)-len(delta) {
			t.Errorf("%s: saved %d bytes", name, got.Saved)
		}
	}
}
