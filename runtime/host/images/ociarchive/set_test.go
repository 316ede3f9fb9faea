package ociarchive

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// packer writes archives of images.
type packer struct {
	*tar.Writer
	out bytes.Buffer
}

func newPacker() *packer {
	p := &packer{}
	p.Writer = tar.NewWriter(&p.out)
	return p
}

func (p *packer) file(name string, content any) []byte {
	text, ok := content.([]byte)
	if !ok {
		text, _ = json.Marshal(content)
	}
	_ = p.WriteHeader(&tar.Header{Name: name, Size: int64(len(text)), Mode: 0o644})
	_, _ = p.Write(text)
	return text
}

// blob writes one under its digest, unless it is left out.
func (p *packer) blob(kind string, content any, leave bool) ocispec.Descriptor {
	text, ok := content.([]byte)
	if !ok {
		text, _ = json.Marshal(content)
	}
	d := ocispec.Descriptor{MediaType: kind, Digest: digest.FromBytes(text), Size: int64(len(text))}
	if !leave {
		p.file("blobs/sha256/"+d.Digest.Encoded(), text)
	}
	return d
}

func (p *packer) image(arch string, layer string, leave, leaveLayer bool) ocispec.Descriptor {
	l := p.blob(ocispec.MediaTypeImageLayer, []byte(layer), leave || leaveLayer)
	c := p.blob(ocispec.MediaTypeImageConfig, ocispec.Image{Platform: ocispec.Platform{OS: "linux", Architecture: arch}}, leave)
	d := p.blob(ocispec.MediaTypeImageManifest, ocispec.Manifest{MediaType: ocispec.MediaTypeImageManifest, Config: c, Layers: []ocispec.Descriptor{l}}, leave)
	d.Platform = &ocispec.Platform{OS: "linux", Architecture: arch}
	return d
}

func (p *packer) end(name string, images ...ocispec.Descriptor) io.Reader {
	index := ocispec.Index{MediaType: ocispec.MediaTypeImageIndex, Manifests: images}
	d := p.blob(ocispec.MediaTypeImageIndex, index, false)
	d.Annotations = map[string]string{ocispec.AnnotationRefName: name}
	p.file("index.json", ocispec.Index{Manifests: []ocispec.Descriptor{d}})
	p.file("oci-layout", ocispec.ImageLayout{Version: "1.0.0"})
	_ = p.Close()
	return &p.out
}

// Docker writes an index of all variants and the content of one; two images with the same layer have it once; a layer that the site has need not
// be in the archive.
func TestCollection(t *testing.T) {
	c, err := NewImageSet(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	add := func(from io.Reader, name string, want ...string) {
		t.Helper()
		if names, err := c.Add(t.Context(), from, name); err != nil || !slices.Equal(names, want) {
			t.Errorf("%q, %v; want %q", names, err, want)
		}
	}
	p := newPacker()
	add(p.end("shop/web:1", p.image("amd64", "base", false, false), p.image("arm64", "other", true, false)), "", "docker.io/shop/web:1")
	p = newPacker()
	add(p.end("1.0", p.image("amd64", "base", false, false), p.image("arm64", "new", false, true)), "shop/db", "docker.io/shop/db:1.0")

	// What docker save wrote before it knew of OCI.
	p = newPacker()
	p.file("l/layer.tar", []byte("old"))
	p.file("c.json", ocispec.Image{Platform: ocispec.Platform{OS: "linux", Architecture: "amd64"}})
	p.file("manifest.json", []map[string]any{{"Config": "c.json", "RepoTags": []string{"old:2"}, "Layers": []string{"l/layer.tar"}}})
	_ = p.Close()
	add(&p.out, "", "docker.io/library/old:2")

	parts, err := c.Blobs(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var layers []string
	for i, part := range parts {
		switch {
		case !part.Layer && len(layers) > 0:
			t.Errorf("part %d: a description comes after a layer", i)
		case part.Layer && !part.Present:
			layers = append(layers, "missing")
		case part.Layer:
			r, err := c.Open(t.Context(), part.Digest)
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(r)
			if layers = append(layers, string(text)); err != nil || r.Close() != nil {
				t.Error(err)
			}
		}
	}
	if slices.Sort(layers); !slices.Equal(layers, []string{"base", "missing", "old"}) {
		t.Errorf("layers: %q", layers)
	}
	for image, want := range map[string]bool{"shop/web:1": true, "shop/db:1.0": true, "old:2": true, "old": false, "x/old@" + parts[0].Digest: true} {
		if c.Has(image) != want {
			t.Errorf("has %s: %v", image, !want)
		}
	}
	for _, text := range []string{"", "no archive", "\x1f\x8b\x08"} {
		if names, err := c.Add(t.Context(), strings.NewReader(text), ""); err == nil {
			t.Errorf("%q is taken as %q", text, names)
		}
	}
	p = newPacker()
	if _, err := c.Add(t.Context(), p.end("latest", p.image("amd64", "x", false, false)), ""); err != ErrNoName {
		t.Errorf("without a name: %v", err)
	}
}
