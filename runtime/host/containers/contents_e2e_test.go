//go:build e2e

package containers

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"slices"
	"testing"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	ggcrlayout "github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/treetar"
	"warren.io/warren/runtime/host/images/ociarchive"
)

// variantsOf is an archive of one image with these variants.
func variantsOf(t *testing.T, name string, archs ...string) io.ReadCloser {
	t.Helper()
	var index ggcr.ImageIndex = empty.Index
	for _, arch := range archs {
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: variant(t, arch, name+arch),
			Descriptor: ggcr.Descriptor{Platform: &ggcr.Platform{OS: "linux", Architecture: arch}}})
	}
	dir := t.TempDir()
	at, err := ggcrlayout.Write(dir, empty.Index)
	if err == nil {
		err = at.AppendIndex(index, ggcrlayout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": name}))
	}
	if err != nil {
		t.Fatal(err)
	}
	from, err := treetar.Stream(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = from.Close() })
	return from
}

// What was made for other machines is kept and passed on, if that is asked for.
func TestImagesToPassOn(t *testing.T) {
	w := emptyHarness(t)
	w.open()
	here, away := runtime.GOARCH, otherArch()
	for name, archs := range map[string][]string{"shop/both:1": {here, away}, "shop/far:1": {away}} {
		got, err := w.host.ImportAllPlatforms(bg(), variantsOf(t, name, archs...))
		if err != nil || len(got) != 1 || got[0].Status != "" || len(got[0].Platforms) != len(archs) {
			t.Fatalf("%s: %+v, %v", name, got, err)
		}
	}
	if _, err := w.host.ImportImage(bg(), variantsOf(t, "shop/none:1", away), host.ImportOptions{}); err == nil {
		t.Error("an image for other machines only is taken without need")
	}
	w.importImage()
	if err := w.host.RemoveImage(bg(), "prog:1"); err != nil { // and with it all that nobody refers to
		t.Fatal(err)
	}
	names := []string{"shop/both:1", "shop/far:1"}
	contents, err := w.host.ImageContents(bg(), append(names, "shop/none:1"))
	if err != nil || len(contents) != 2 || len(contents[0].Layers) < 2 {
		t.Fatalf("%+v, %v", contents, err)
	}
	layers := slices.Concat(contents[0].Layers, contents[1].Layers)
	if lacking, err := w.host.MissingContent(bg(), append(layers, "sha256:"+string(bytes.Repeat([]byte("0"), 64)))); err != nil || len(lacking) != 1 {
		t.Errorf("lacks %v, %v", lacking, err)
	}
	for missing, without := range map[bool][]string{false: nil, true: layers[:1]} {
		c, err := ociarchive.NewImageSet(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		out, in := io.Pipe()
		go func() { _ = in.CloseWithError(w.host.ExportImages(bg(), in, names, without)) }()
		if got, err := c.Add(bg(), out, ""); err != nil || len(got) != 2 {
			t.Fatalf("%v, %v", got, err)
		}
		parts, err := c.Blobs(bg())
		if err != nil {
			t.Fatal(err)
		}
		count := 0
		for _, p := range parts {
			if p.Layer {
				count++
			}
			if p.Present == slices.Contains(without, p.Digest) {
				t.Errorf("without %v: %+v", without, p)
			}
		}
		if count < 3 {
			t.Errorf("only %d layers, missing: %v", count, missing)
		}
	}
	if err := w.host.ExportImages(bg(), io.Discard, []string{"shop/none:1"}, nil); !errors.Is(err, host.ErrNotFound) {
		t.Errorf("an image that is not here: %v", err)
	}
}
