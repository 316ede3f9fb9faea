//go:build e2e

package containers

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	"github.com/ulikunitz/xz"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/treetar"
)

// ociLayout makes an OCI layout of an archive in docker's form, with what its index says of the name; nothing for "".
func ociLayout(t *testing.T, archive []byte, ref string) []byte {
	t.Helper()
	parts := map[string][]byte{}
	for in := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			parts[h.Name], err = io.ReadAll(in)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	files := []file{{"oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`), 0o644}}
	blob := func(kind string, data []byte) map[string]any {
		d := digest.FromBytes(data)
		files = append(files, file{"blobs/sha256/" + d.Encoded(), data, 0o644})
		return map[string]any{"mediaType": "application/vnd.oci.image." + kind, "digest": d, "size": len(data)}
	}
	manifest, err := json.Marshal(map[string]any{"schemaVersion": 2, "config": blob("config.v1+json", parts["config.json"]),
		"layers": []any{blob("layer.v1.tar", parts["layer.tar"])}})
	if err != nil {
		t.Fatal(err)
	}
	image := blob("manifest.v1+json", manifest)
	if ref != "" {
		image["annotations"] = map[string]string{"org.opencontainers.image.ref.name": ref}
	}
	index, err := json.Marshal(map[string]any{"schemaVersion": 2, "manifests": []any{image}})
	if err != nil {
		t.Fatal(err)
	}
	return tarOf(append(files, file{"index.json", index, 0o644})...)
}

// An image without a name comes in, gets one, and runs by it.
func TestImagesWithoutAName(t *testing.T) {
	w := emptyHarness(t)
	w.open()
	got, err := w.host.ImportImage(bg(), bytes.NewReader(ociLayout(t, testImage(t), "latest")), host.ImportOptions{Pin: true})
	if err != nil || len(got) != 1 || got[0].Name != got[0].Digest {
		t.Fatalf("%+v %v", got, err)
	}
	if name, err := w.host.TagImage(bg(), got[0].Digest, "prog:1"); err != nil || name != "docker.io/library/prog:1" {
		t.Errorf("%q %v", name, err)
	}
	if name, err := w.host.TagImage(bg(), "prog:1", "r.example/other"); err != nil || name != "r.example/other:latest" {
		t.Errorf("%q %v", name, err)
	}
	if _, err := w.host.TagImage(bg(), "none:1", "prog:2"); !errors.Is(err, host.ErrNotFound) {
		t.Error(err)
	}
	list, err := w.host.ListImages(bg())
	if err != nil || len(list) != 2 || list[0].Name != "docker.io/library/prog:1" || !list[0].Pinned || !list[1].Pinned {
		t.Errorf("%+v %v", list, err)
	}
	w.set(task("a", "exit", "0"))
	w.awaitPhase("a", host.Exited)
}

// One content in each form that people bring.
func TestImportForms(t *testing.T) {
	w := emptyHarness(t)
	w.open()
	plain := ociLayout(t, packImage(runtime.GOARCH, "prog:1", noise(128<<10)), "") // xz is slow
	var packed bytes.Buffer
	x, err := xz.NewWriter(&packed)
	if err == nil {
		_, err = x.Write(plain)
	}
	if err := errors.Join(err, x.Close()); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "layout")
	for in := tar.NewReader(bytes.NewReader(plain)); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		data, _ := io.ReadAll(in)
		path := filepath.Join(dir, h.Name)
		if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	folder, err := treetar.Stream(bg(), dir)
	if err != nil {
		t.Fatal(err)
	}
	defer folder.Close()
	for form, in := range map[string]io.Reader{"xz": &packed, "directory": folder} {
		got, err := w.host.ImportImage(bg(), in, host.ImportOptions{Name: "shop/" + form})
		if err != nil || len(got) != 1 || got[0].Name != "docker.io/shop/"+form+":latest" || got[0].Status != "" {
			t.Errorf("%s: %+v %v", form, got, err)
		}
	}
	if _, err := w.host.ImportImage(bg(), bytes.NewReader(plain[:len(plain)/2]), host.ImportOptions{}); err == nil || !strings.Contains(err.Error(), "is truncated") {
		t.Error(err)
	}
	if left, err := os.ReadDir(filepath.Join(w.data, "containerd/io.containerd.content.v1.content/ingest")); err != nil || len(left) > 0 {
		t.Errorf("left: %v %v", left, err)
	}
}

// TestFailedImports: an image that cannot run here takes the name of none that can.
func TestFailedImports(t *testing.T) {
	w := newHarness(t)
	good := testImage(t)
	otherArch := map[string]string{"amd64": "arm64", "arm64": "amd64"}[runtime.GOARCH]
	before, err := w.host.ListImages(bg())
	if err != nil || len(before) != 1 {
		t.Fatalf("%+v %v", before, err)
	}
	digests := []byte(`"diff_ids":["sha256:`)
	at := bytes.Index(good, digests) + len(digests)
	unknown := slices.Concat(good[:at], []byte("0123456789"), good[at+10:])
	for _, x := range []struct {
		what, want string
		archive    []byte
	}{
		{"a damaged layer", "is damaged", unknown},
		{"a damaged layer that is unpacked already", "is damaged", bytes.Replace(good, []byte("root:x:0:0"), []byte("root:x:0:1"), 1)},
		{"another platform", "has no variant for", ociLayout(t, packImage(otherArch, "prog:1", nil), "docker.io/library/prog:1")},
	} {
		_, err := w.host.ImportImage(bg(), bytes.NewReader(x.archive), host.ImportOptions{})
		after, unlisted := w.host.ListImages(bg())
		if err == nil || !strings.Contains(err.Error(), x.want) || unlisted != nil || !reflect.DeepEqual(before, after) {
			t.Errorf("%s: %v\n%+v\n%+v %v", x.what, err, before, after, unlisted)
		}
	}
}
