//go:build e2e

package containers

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images"
)

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// push sends a blob, without its end if digest is "".
func (w *harness) push(id string, data []byte, digest string) string {
	w.t.Helper()
	u, err := w.host.ImageRegistry().OpenUpload(bg(), "shop/web", id)
	if err != nil {
		w.t.Fatal(err)
	}
	defer u.Close()
	if _, err := u.Write(data); err != nil {
		w.t.Fatal(err)
	}
	if digest != "" {
		if err := u.Commit(bg(), digest); err != nil {
			w.t.Fatal(err)
		}
	}
	return u.ID()
}

// What clients have pushed goes after a while unless an image has come of it, also when warren was stopped meanwhile.
func TestHalfPushesGo(t *testing.T) {
	w := emptyHarness(t)
	w.open()
	r := w.host.ImageRegistry()
	config, layer := []byte(`{"os": "linux", "architecture": "amd64"}`), make([]byte, 4<<20)
	half := w.push("", layer, "")
	w.push("", config, digestOf(config))
	manifest := fmt.Appendf(nil, `{"schemaVersion": 2, "config": {"mediaType": "application/vnd.oci.image.config.v1+json", "digest": %q, "size": %d}, "layers": [`+
		`{"mediaType": "application/vnd.oci.image.layer.v1.tar", "digest": %q, "size": %d}]}`, digestOf(config), len(config), digestOf(layer), len(layer))
	m := host.PushedManifest{Repository: "shop/web", Tag: "1", Server: "192.0.2.1:7070", MediaType: "application/vnd.oci.image.manifest.v1+json", Data: manifest}
	if _, err := r.PutManifest(bg(), m); !errors.Is(err, host.MissingPartError{Digest: digestOf(layer)}) {
		t.Errorf("an image without its layer: %v", err)
	}
	w.close()

	was := images.PartialPullTTL
	t.Cleanup(func() { images.PartialPullTTL = was })
	w.open()
	r = w.host.ImageRegistry()
	w.push(half, nil, digestOf(layer)) // it goes on where it was
	if _, err := r.PutManifest(bg(), m); err != nil {
		t.Fatal(err)
	}
	w.push("", append(layer, 1), "")
	w.push("", []byte("nobody's"), digestOf([]byte("nobody's")))
	w.close()
	images.PartialPullTTL = 50 * time.Millisecond
	w.open()
	w.until("nothing is left of what has no name", func() bool {
		leases, err := w.host.client.LeasesService().List(w.host.ctx)
		_, there := w.host.ImageRegistry().OpenBlob(bg(), digestOf([]byte("nobody's")))
		return err == nil && len(leases) == 0 && len(w.parts()) == 0 && errors.Is(there, host.ErrNotFound)
	})
	if _, err := w.host.ImageRegistry().OpenBlob(bg(), digestOf(layer)); err != nil {
		t.Errorf("the layer of an image: %v", err)
	}
	all, err := w.host.ListImages(bg())
	names := []string{"192.0.2.1:7070/shop/web:1", "docker.io/shop/web:1"}
	if err != nil || !slices.EqualFunc(all, names, func(i host.Image, name string) bool {
		return i.Name == name && i.Digest == digestOf(manifest) && i.Status == ""
	}) {
		t.Errorf("%+v %v", all, err)
	}

	// The same while it runs.
	w.push("", append(layer, 2), "")
	w.push("", []byte("nobody's"), digestOf([]byte("nobody's")))
	w.until("nothing is left of what has no name", func() bool {
		leases, err := w.host.client.LeasesService().List(w.host.ctx)
		return err == nil && len(leases) == 0 && len(w.parts()) == 0
	})
}

// Only images of containers get in, whatever a manifest says of its parts.
func TestPushedManifestsAreChecked(t *testing.T) {
	w := emptyHarness(t)
	w.open()
	data := []byte(`{"manifests": []}`)
	w.push("", data, digestOf(data))
	const image, index, config = "application/vnd.oci.image.manifest.v1+json", "application/vnd.oci.image.index.v1+json", "application/vnd.oci.image.config.v1+json"
	part := func(kind string, size int) string {
		return fmt.Sprintf(`{"mediaType": %q, "digest": %q, "size": %d}`, kind, digestOf(data), size)
	}
	for text, kind := range map[string]string{
		`{"config": ` + part("application/vnd.cncf.helm.config.v1+json", len(data)) + `}`: image,
		`{"config": ` + part(config, 1) + `}`:                                             image,
		`{"config": ` + part(config, len(data)) + `}`:                                     index,
		`{"config": {"mediaType": "` + config + `", "digest": "../x"}}`:                   image,
		`{"manifests": [` + part(config, len(data)) + `]}`:                                index,
		`{"manifests": [` + part(index, len(data)) + `]}`:                                 image,
		`{"manifests": [` + part(image, len(data)) + `]}`:                                 index,
		`{}`: "application/vnd.docker.distribution.manifest.v1+json",
	} {
		_, err := w.host.ImageRegistry().PutManifest(bg(), host.PushedManifest{Repository: "a", Tag: "1", MediaType: kind, Data: []byte(text)})
		if !errors.Is(err, host.ErrInvalidManifest) {
			t.Errorf("%s: %v", text, err)
		}
	}
	if all, err := w.host.ListImages(bg()); err != nil || len(all) > 0 {
		t.Errorf("%+v %v", all, err)
	}
	// An index of a hundred indexes of a hundred, and so on, would take hours to walk.
	r, kind := w.host.ImageRegistry(), index
	for depth := range 2 {
		data = []byte(`{"manifests": [` + strings.TrimSuffix(strings.Repeat(part(kind, len(data))+",", 100), ",") + `]}`)
		_, err := r.PutManifest(bg(), host.PushedManifest{Repository: "a", MediaType: index, Data: data})
		if depth == 0 && err != nil || depth == 1 && !errors.Is(err, host.ErrInvalidManifest) {
			t.Errorf("depth %d: %v", depth, err)
		}
	}
	if err := r.HoldBlob(bg(), "b", digestOf([]byte(`{"manifests": []}`))); err != nil {
		t.Errorf("a blob that is here: %v", err)
	}
	if err := r.HoldBlob(bg(), "b", digestOf([]byte("none"))); !errors.Is(err, host.ErrNotFound) {
		t.Errorf("a blob that is not here: %v", err)
	}
}

// docker buildx adds statements about how an image was built to its index, as artifacts. They are no images, but an image comes with them. Only then
// are they accepted.
func TestPushedAttestations(t *testing.T) {
	w := emptyHarness(t)
	w.open()
	const config, index, manifest = "application/vnd.oci.image.config.v1+json", "application/vnd.oci.image.index.v1+json", "application/vnd.oci.image.manifest.v1+json"
	part := func(kind string, data []byte, more string) string {
		return fmt.Sprintf(`{"mediaType": %q, "digest": %q, "size": %d%s}`, kind, digestOf(data), len(data), more)
	}
	put := func(tag, kind, text string) error {
		_, err := w.host.ImageRegistry().PutManifest(bg(), host.PushedManifest{Repository: "a", Tag: tag, MediaType: kind, Data: []byte(text)})
		return err
	}
	machine, none, layer := []byte(`{"os": "linux", "architecture": "`+runtime.GOARCH+`"}`), []byte("{}"), []byte(`{"predicateType": "x"}`)
	for _, data := range [][]byte{machine, none, layer} {
		w.push("", data, digestOf(data))
	}
	image := `{"schemaVersion": 2, "config": ` + part(config, machine, "") + `, "layers": []}`
	// BuildKit sends the statement before the image that is its subject.
	statement := `{"schemaVersion": 2, "artifactType": "application/vnd.docker.attestation.manifest.v1+json", "config": ` + part("application/vnd.oci.empty.v1+json", none, "") +
		`, "layers": [` + part("application/vnd.in-toto+json", layer, "") + `], "subject": ` + part(manifest, []byte(image), "") + `}`
	if err := errors.Join(put("", manifest, statement), put("", manifest, image)); err != nil {
		t.Fatal(err)
	}
	list := func(platform string) string {
		return `{"schemaVersion": 2, "manifests": [` + part(manifest, []byte(image), `, "platform": {"os": "linux", "architecture": "`+runtime.GOARCH+`"}`) + "," +
			part(manifest, []byte(statement), platform) + `]}`
	}
	if err := put("1", index, list(`, "platform": {"os": "unknown", "architecture": "unknown"}`)); err != nil {
		t.Error(err)
	}
	old := strings.Replace(strings.Replace(statement, "oci.empty.v1", "oci.image.config.v1", 1), "artifactType", "x", 1) // of BuildKit before 0.32
	if err := put("", manifest, old); err != nil {
		t.Error(err)
	}
	signature := strings.Replace(old, "application/vnd.in-toto+json", "application/vnd.dev.cosign.simplesigning.v1+json", 1)
	for text, kind := range map[string]string{statement: manifest, old: manifest, signature: manifest, list(""): index} {
		if err := put("2", kind, text); !errors.Is(err, host.ErrInvalidManifest) {
			t.Errorf("%s: %v", text, err)
		}
	}
	all, err := w.host.ListImages(bg())
	if err != nil || len(all) != 1 || all[0].Name != "docker.io/library/a:1" || all[0].Status != "" || !slices.Equal(all[0].Platforms, []string{"linux/" + runtime.GOARCH}) {
		t.Errorf("%+v %v", all, err)
	}
}

// What was pushed by digest waits for its index, as when machines of several kinds build one image. Another image of the same repository that gets its
// name meanwhile does not end that, nor does it stay itself after its removal.
func TestPartsWaitForTheirIndex(t *testing.T) {
	w := emptyHarness(t)
	w.open()
	image := func(tag, arch string) (parts []string) {
		config := []byte(`{"os": "linux", "architecture": "` + arch + `"}`)
		w.push("", config, digestOf(config))
		data := fmt.Appendf(nil, `{"schemaVersion": 2, "config": {"mediaType": "application/vnd.oci.image.config.v1+json", "digest": %q, "size": %d}, "layers": []}`, digestOf(config), len(config))
		m := host.PushedManifest{Repository: "shop/web", Tag: tag, MediaType: "application/vnd.oci.image.manifest.v1+json", Data: data}
		if _, err := w.host.ImageRegistry().PutManifest(bg(), m); err != nil {
			t.Fatal(err)
		}
		return []string{digestOf(config), digestOf(data)}
	}
	waiting, named := image("", "arm64"), image("2", "amd64")
	w.close() // it ends pushes like a minute without a request
	w.open()
	if err := w.host.RemoveImage(bg(), "shop/web:2"); err != nil { // containerd collects what nobody holds before this returns
		t.Fatal(err)
	}
	for i := range waiting {
		if _, err := w.host.ImageRegistry().OpenBlob(bg(), waiting[i]); err != nil {
			t.Errorf("a part without an index: %v", err)
		}
		if _, err := w.host.ImageRegistry().OpenBlob(bg(), named[i]); !errors.Is(err, host.ErrNotFound) {
			t.Errorf("a part of a removed image: %v", err)
		}
	}
}
