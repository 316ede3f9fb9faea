//go:build e2e

package cluster

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testrelease"
)

// The layer of an app has uploadSize bytes of noise, and each version adds uploadChange more.
const uploadSize, uploadChange = 8 << 20, 400 << 10

// appVersions makes archives of the image app, whose versions share most of their last layer.
type appVersions struct{ t *testing.T }

func (appVersions) data(version int) []byte {
	noise := make([]byte, uploadSize+version*uploadChange)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	return slices.Concat(noise[:uploadSize/2], noise[uploadSize:], noise[uploadSize/2:uploadSize])
}

func (a appVersions) tar(files map[string][]byte) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for name, data := range files {
		harness.Must(a.t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data))}))
		_, err := w.Write(data)
		harness.Must(a.t, err)
	}
	harness.Must(a.t, w.Close())
	return out.Bytes()
}

func (a appVersions) image(version int) ggcr.Image {
	plain := a.tar(map[string][]byte{"data": a.data(version)})
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(plain)), nil })
	harness.Must(a.t, err)
	image, err := mutate.AppendLayers(artifacts.HelloImage(a.t), layer)
	harness.Must(a.t, err)
	return image
}

// dir returns an OCI layout with gzip layers.
func (a appVersions) dir(version int) string {
	dir, err := layout.Write(a.t.TempDir(), empty.Index)
	harness.Must(a.t, err)
	name := map[string]string{"io.containerd.image.name": fmt.Sprint("docker.io/library/app:", version)}
	harness.Must(a.t, dir.AppendImage(a.image(version), layout.WithAnnotations(name)))
	return string(dir)
}

// archive is like dir, with more flags for tar.
func (a appVersions) archive(version int, flags ...string) string {
	file := filepath.Join(a.t.TempDir(), "app.tar")
	harness.Local(a.t, "tar", append(flags, "-cf", file, "-C", a.dir(version), ".")...).Must()
	return file
}

// saved returns what docker save wrote before Docker 25: plain layers, whose names are not their digests.
func (a appVersions) saved(version int) []byte {
	image := a.image(version)
	config, noConfig := image.RawConfigFile()
	layers, err := image.Layers()
	harness.Must(a.t, errors.Join(noConfig, err))
	files, names := map[string][]byte{"config.json": config}, []string{}
	for i, l := range layers {
		plain, err := l.Uncompressed()
		harness.Must(a.t, err)
		names = append(names, fmt.Sprint(i, "/layer.tar"))
		files[names[i]], err = io.ReadAll(plain)
		harness.Must(a.t, err)
	}
	files["manifest.json"], err = json.Marshal([]map[string]any{
		{"Config": "config.json", "RepoTags": []string{fmt.Sprint("app:", version)}, "Layers": names},
	})
	harness.Must(a.t, err)
	return a.tar(files)
}

func (a appVersions) release(version int) standIn {
	programs := map[string][]byte{runtime.GOARCH: a.data(version)}
	return standIn{testrelease.Pack(a.t, fmt.Sprintf("9.%d.0", version), time.Now(), programs), a.t}.signed()
}

func appService(version int) string {
	return yamlObject("Service", "web", fmt.Sprintf("image: 'app:%d', mode: Global, update: {monitor: 1s}", version))
}

// bundle returns the arguments that write at("site.bundle"), with the last receipt if there is one.
func (a appVersions) bundle(m *harness.Node, at func(string) string, manifest string, flags ...string) []string {
	harness.Must(a.t, os.WriteFile(at("web.yaml"), []byte(manifest), 0o600))
	if _, err := os.Stat(at("site.receipt")); err == nil {
		flags = append(flags, "--receipt", at("site.receipt"), "--authority", filepath.Join(m.DataDir, "keys/ca.crt"))
	}
	return append([]string{"bundle", "create", "-f", at("web.yaml"), "--key", at("key"), "-o", at("site.bundle")}, flags...)
}

// checkSendsDelta runs a command that has to send at most so many bytes, and to report them.
func checkSendsDelta(t *testing.T, m *harness.Node, most int64, stdin string, command ...string) {
	t.Helper()
	socket, sent := limitedLink(t, m, 4*uploadSize)
	r := m.Feed(stdin, append([]string{"--server", "unix://" + socket}, command...)...)
	t.Logf("sent %d bytes: %s%s", sent.Load(), r.Out, r.Stderr)
	var sentKi, savedMi float64
	_, unreadable := fmt.Sscanf(r.Out, "sent %fKi; deltas saved %fMi", &sentKi, &savedMi)
	if !r.OK() || unreadable != nil || sent.Load() > most {
		t.Fatalf("%q sent %d bytes, want at most %d: %v", command, sent.Load(), most, errors.Join(r.Err, unreadable))
	}
	if overhead := sent.Load() - int64(sentKi*1024); overhead < -1024 || overhead > 32<<10 || savedMi < uploadSize>>20 {
		t.Errorf("%q reports %q for %d bytes", command, r.Out, sent.Load())
	}
}

func TestImportSendsDeltas(t *testing.T) {
	t.Parallel()
	m, app := harness.New(t).Add("m"), appVersions{t}
	start := func() {
		m.StartManager("--release-keys", testrelease.KeysFile(t))
		m.AwaitCtl("image", "list")
	}
	start()
	const most = uploadChange * 3 / 2
	saved := filepath.Join(t.TempDir(), "saved.tar")
	harness.Must(app.t, os.WriteFile(saved, app.saved(5), 0o600))
	m.Ctl("image", "import", saved)
	checkSendsDelta(t, m, most, string(app.saved(6)), "image", "import", "-", "--from", saved)
	m.Apply(appService(6), "--wait")

	m.ImportImage(m)
	first, second := app.archive(1), app.archive(2)
	if r := m.Try("image", "import", first, "--from", artifacts.HelloTar); !r.OK() || !strings.Contains(r.Stderr, "too little in common") {
		t.Fatalf("from another image: %v, %s", r.Err, r.Stderr)
	}

	// A cut and a crash of the node lose nothing of a delta.
	socket, _ := limitedLink(t, m, uploadChange*9/10)
	if r := m.Try("--server", "unix://"+socket, "image", "import", second, "--from", first); r.OK() || strings.Contains(r.Stderr, "without a delta") {
		t.Fatalf("over a link that is cut: %v, %s", r.Err, r.Stderr)
	}
	m.KillWarren()
	start()
	checkSendsDelta(t, m, uploadChange*9/10, "", "image", "import", second, "--from", first)

	checkSendsDelta(t, m, most, "", "image", "import", app.dir(3), "--from", first, "--from", app.archive(2, "-z"))
	checkSendsDelta(t, m, most, "", "image", "import", app.archive(4, "-z"), "--from", app.dir(3))
	m.Apply(appService(4), "--wait")

	running, next := app.release(1), app.release(2)
	m.Ctl("cluster", "upgrade", running.file(), "--pause")
	checkSendsDelta(t, m, most, "", "cluster", "upgrade", next.file(), "--from", running.file(), "--pause")
	next.await(m, v1.UpgradeStaged, "")
}

func TestBundleWithDeltas(t *testing.T) {
	t.Parallel()
	c, app := harness.New(t), appVersions{t}
	m, w, keys := c.Add("m"), c.Add("w"), testrelease.KeysFile(t)
	w.Flags = []string{"--release-keys", keys}
	m.StartManager("--release-keys", keys)
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "w")
	at := makeBundles(m)
	checkRuns := func(image string) {
		t.Helper()
		c.Await(image+" runs on both nodes", func() bool {
			ready := m.ReadyTasks()
			return len(ready) == 2 && !slices.ContainsFunc(ready, func(k v1.Task) bool { return !strings.Contains(k.Spec.Image, image) })
		})
	}
	create := func(version int, manifest string, flags ...string) {
		t.Helper()
		r := app.release(version)
		out := m.Ctl(app.bundle(m, at, r.upgrade("")+manifest, append(flags, "--image", app.archive(version), "--image", r.file())...)...)
		info, err := os.Stat(at("site.bundle"))
		if len(flags) > 0 && (err != nil || info.Size() > 3*uploadChange || !strings.Contains(out, "deltas saved 1")) {
			t.Fatalf("the bundle is not made of deltas: %v, %s", err, out)
		}
	}
	create(1, appService(1))
	m.Ctl("bundle", "apply", at("site.bundle"))
	checkRuns("app:1")

	harness.Must(app.t, os.Rename(at("site.bundle"), at("first.bundle")))
	create(2, appService(2), "--from", at("first.bundle"))
	if out := m.Ctl("bundle", "verify", at("site.bundle"), "--signers", at("key.pub")); !strings.Contains(out, "for 2 layers") {
		t.Errorf("bundle verify does not list the deltas:\n%s", out)
	}
	if r := m.Try("bundle", "apply", at("site.bundle")); !r.OK() || strings.Contains(r.Stderr, "has not received") {
		t.Fatalf("apply: %v, %s", r.Err, r.Stderr)
	}
	checkRuns("app:2")
	app.release(2).await(m, v1.UpgradeStaged, "")
	c.Await("the bundle is healthy", func() bool {
		sets := harness.Items[v1.Set](m, "sets")
		return len(sets) == 1 && sets[0].Status.Good.Number == sets[0].Spec.Wanted.Number
	})

	// A rollback returns to the image that a delta gave.
	broken := strings.Replace(appService(3), "mode:", "args: [-exit, '3'], mode:", 1)
	create(3, broken, "--from", app.archive(2), "--from", app.release(2).file())
	if r := m.Try("bundle", "apply", at("site.bundle"), "--wait"); r.OK() || !strings.Contains(r.Out, "applied") {
		t.Fatalf("a broken bundle: %v, %s%s", r.Err, r.Out, r.Stderr)
	}
	checkRuns("app:2")

	// The receipt of the failed bundle lists what runs: the next one can stay with it, or have a delta from it.
	m.Ctl(app.bundle(m, at, appService(2))...)
	if out := m.Ctl(app.bundle(m, at, appService(4), "--image", app.archive(4), "--from", app.archive(2))...); !strings.Contains(out, "deltas saved") {
		t.Fatalf("the bundle after a rollback has no delta: %s", out)
	}
	m.Ctl("bundle", "apply", at("site.bundle"))
	checkRuns("app:4")
}
