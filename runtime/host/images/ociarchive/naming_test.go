package ociarchive

import (
	"encoding/base64"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

func TestNamesOfArchives(t *testing.T) {
	one, two := digest.FromString("1"), digest.FromString("2")
	here, away := platforms.DefaultSpec(), ocispec.Platform{OS: "linux", Architecture: "s390x"}
	ref := func(d digest.Digest, ref string) ocispec.Descriptor {
		return ocispec.Descriptor{Digest: d, Annotations: map[string]string{ocispec.AnnotationRefName: ref}}
	}
	full := ref(one, "2")
	full.Annotations[images.AnnotationImageName] = "docker.io/shop/web:2"
	about := ocispec.Descriptor{Digest: two, Annotations: map[string]string{images.AnnotationManifestSubject: one.String()}}
	for name, c := range map[string]struct {
		index []ocispec.Descriptor
		given string
		want  string
	}{
		"full":               {[]ocispec.Descriptor{full}, "", "docker.io/shop/web:2"},
		"full, renamed":      {[]ocispec.Descriptor{full}, "web", "docker.io/library/web:latest"},
		"name":               {[]ocispec.Descriptor{ref(one, "busybox")}, "", "docker.io/library/busybox:latest"},
		"name and tag":       {[]ocispec.Descriptor{ref(one, "r.example/busybox:1.36")}, "", "r.example/busybox:1.36"},
		"tag":                {[]ocispec.Descriptor{ref(one, "latest")}, "", one.String()},
		"version":            {[]ocispec.Descriptor{ref(one, "v1.2-alpine")}, "", one.String()},
		"tag, named":         {[]ocispec.Descriptor{ref(one, "1.2")}, "shop/web", "docker.io/shop/web:1.2"},
		"tag, named in full": {[]ocispec.Descriptor{ref(one, "1.2")}, "r.example:5000/web:3", "r.example:5000/web:3"},
		"no name":            {[]ocispec.Descriptor{{Digest: one}}, "", one.String()},
		"not a name":         {[]ocispec.Descriptor{ref(one, "A B")}, "", one.String()},
		"two tags":           {[]ocispec.Descriptor{ref(one, "web:1"), ref(one, "web:2")}, "", "docker.io/library/web:1 docker.io/library/web:2"},
		"two tags, named":    {[]ocispec.Descriptor{ref(one, "web:1"), ref(one, "web:2")}, "x:1", "docker.io/library/x:1"},
		"two images":         {[]ocispec.Descriptor{ref(one, "web:1"), ref(two, "latest")}, "", "docker.io/library/web:1 " + two.String()},
		"two images, named":  {[]ocispec.Descriptor{ref(one, "web:1"), ref(two, "web:2")}, "x", "the archive has 2 images"},
		"two machines":       {[]ocispec.Descriptor{{Digest: one, Platform: &here}, {Digest: two, Platform: &away}}, "x", "docker.io/library/x:latest"},
		"two machines, none": {[]ocispec.Descriptor{{Digest: one, Platform: &here}, {Digest: two, Platform: &away}}, "", one.String()},
		"signature":          {[]ocispec.Descriptor{full, about}, "x", "docker.io/library/x:latest"},
		"digest as a name":   {[]ocispec.Descriptor{full}, "x@" + one.String(), "a digest is derived from the content"},
		"bad name":           {[]ocispec.Descriptor{full}, "Shop/Web", "must be lowercase"},
		"nothing":            {nil, "", "the archive has no image"},
	} {
		list, err := NamesIn(c.index, c.given, platforms.Default())
		var names []string
		for _, img := range list {
			names = append(names, img.Name)
		}
		if got := strings.Join(names, " "); err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %q %v", name, got, err)
		}
	}
}

func TestDecompress(t *testing.T) {
	for form, data := range map[string]string{
		"plain": "aGVsbG8K", "bzip2": "QlpoOTFBWSZTWcHAgOIAAAFBAAAQAkSgADDNAMNGKZcXckU4UJDBwIDi", "xz": "/Td6WFoAAATm1rRGAgAhARYAAAB0L+WjAQAFaGVsbG8KAAAApWCX8ZT2/eAAAR4GwS+kHR+2830BAAAAAARZWg==", "gzip": "H4sIAAAAAAAAA8tIzcnJ5wIAIDA6NgYAAAA=", "zstd": "KLUv/QRYMQAAaGVsbG8KU4i9kQ==",
	} {
		packed, err := base64.StdEncoding.DecodeString(data)
		if err != nil {
			t.Fatal(err)
		}
		r, err := Decompress(strings.NewReader(string(packed)))
		if err != nil {
			t.Errorf("%s: %v", form, err)
			continue
		}
		if got, err := io.ReadAll(r); err != nil || string(got) != "hello\n" {
			t.Errorf("%s: %q %v", form, got, err)
		}
		_ = r.Close()
	}
}

func TestImageNames(t *testing.T) {
	const digest = "sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	for in, want := range map[string]string{
		"busybox": "docker.io/library/busybox:latest", "busybox:1": "docker.io/library/busybox:1", "me/app": "docker.io/me/app:latest",
		"localhost:5000/a": "localhost:5000/a:latest", "r.example.org/a/b:2": "r.example.org/a/b:2",
		"busybox@" + digest: "docker.io/library/busybox@" + digest, "busybox:1@" + digest: "docker.io/library/busybox@" + digest,
	} {
		if got, err := FullName(in, ""); err != nil || got != want {
			t.Errorf("%s: %s %v, want %s", in, got, err, want)
		}
	}
	if got, err := FullName("busybox:1", digest); err != nil || got != "docker.io/library/busybox@"+digest {
		t.Errorf("%s %v", got, err)
	}
	for _, bad := range []string{"", "UPPER", "a b", "http://x/y", "x:"} {
		if _, err := FullName(bad, ""); !errors.Is(err, ErrInvalid) {
			t.Errorf("%q: %v", bad, err)
		}
	}
	if PinnedDigest("busybox:1@"+digest, "") != digest || PinnedDigest("busybox", "") != "" || PinnedDigest("busybox", "d") != "d" {
		t.Error("pinned digest")
	}
}
