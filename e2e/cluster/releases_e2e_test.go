//go:build e2e

package cluster

import (
	"io/fs"
	"math/rand/v2"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testrelease"
	"warren.io/warren/runtime/bundle/release"
)

// standIn is a release whose programs are noise. The tests here pause their upgrades, so nothing runs it.
type standIn struct {
	*release.Release
	t *testing.T
}

func newStandIn(t *testing.T, version string, size int) standIn {
	var seed [32]byte
	copy(seed[:], version)
	noise := make([]byte, 2*size)
	_, _ = rand.NewChaCha8(seed).Read(noise)
	programs := map[string][]byte{"amd64": noise[:size], "arm64": noise[size:]}
	return standIn{testrelease.Pack(t, version, time.Now(), programs), t}
}

func (r standIn) signed() standIn {
	harness.Must(r.t, r.Sign(testrelease.Key(r.t)))
	return r
}

func (r standIn) file() string {
	file := filepath.Join(r.t.TempDir(), "release.tar")
	harness.Must(r.t, r.WriteFile(file))
	return file
}

// upgrade returns a paused Upgrade to the release. The image may be empty.
func (r standIn) upgrade(image string) string {
	return "apiVersion: warren.io/v1\nkind: Upgrade\nmetadata: {name: warren}\n" +
		"spec: {paused: true, version: '" + r.Version + "', image: '" + image + "'}\n"
}

// push copies the release to the registry of a site, with a client that knows nothing of releases.
func (r standIn) push(s *farSite, image string) {
	server, dir := httptest.NewServer(s.registry), r.t.TempDir()
	defer server.Close()
	harness.Local(s.T, "tar", "-xf", r.file(), "-C", dir).Must()
	top, err := layout.ImageIndexFromPath(dir)
	harness.Must(r.t, err)
	digest, err := ggcr.NewHash(r.Digest)
	harness.Must(r.t, err)
	index, err := top.ImageIndex(digest)
	harness.Must(r.t, err)
	ref, err := name.ParseReference(server.Listener.Addr().String() + "/" + image)
	harness.Must(r.t, err)
	harness.Must(r.t, remote.WriteIndex(ref, index))
}

// await waits until all nodes report a state for the release, with some words in the message.
func (r standIn) await(m *harness.Node, state v1.UpgradeState, words string) {
	r.t.Helper()
	m.Await(r.Version+" is "+string(state)+" on all nodes: "+words, func() bool {
		nodes := harness.Items[v1.Node](m, "nodes")
		return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n v1.Node) bool {
			hasAnswered := n.Status.UpgradeOrder.Version == r.Version && v1.UpgradeStateOf(&n) == state
			return !hasAnswered || !strings.Contains(n.Status.Upgrade.Message, words)
		})
	})
}

// TestReleaseCrossesLinkOnce counts the bytes at the router of a site whose manager is elsewhere. Each release is
// unsigned at first, and then corrected under its name.
func TestReleaseCrossesLinkOnce(t *testing.T) {
	t.Parallel()
	s := newFarSite(t, "", "a", "b")
	m := s.manager
	s.checkOnce("imported late", func() {
		r := newStandIn(t, "9.1.0", layerSize)
		m.Apply(r.upgrade(""))
		r.await(m, v1.UpgradeRefused, "no ready node has image")
		m.Ctl("image", "import", r.file())
		r.await(m, v1.UpgradeRefused, "is not signed")
		m.Ctl("image", "import", r.signed().file())
		r.await(m, v1.UpgradeStaged, "")
	})
	s.checkOnce("from a registry", func() {
		r := newStandIn(t, "9.2.0", layerSize)
		r.push(s, "warren:next")
		m.Apply(r.upgrade("site.example/warren:next"))
		r.await(m, v1.UpgradeRefused, "is not signed")
		r.signed().push(s, "warren:next")
		r.await(m, v1.UpgradeStaged, "")
	})
	for _, n := range append(s.workers, m) {
		checkNoReleaseIsUnpacked(n)
	}
}

func checkNoReleaseIsUnpacked(m *harness.Node) {
	m.T.Helper()
	snapshots := 0
	_ = filepath.WalkDir(m.DataDir, func(path string, _ fs.DirEntry, _ error) error {
		if strings.HasSuffix(path, "/snapshots") {
			snapshots++
		}
		if strings.HasSuffix(path, "/fs/warren") {
			m.T.Errorf("a release was unpacked to %s", path)
		}
		return nil
	})
	if snapshots == 0 {
		m.T.Errorf("found no directory of snapshots in %s", m.DataDir)
	}
}

// TestReleasesWithoutLink brings releases in a bundle and in the directory of images, and sees which images stay.
func TestReleasesWithoutLink(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a, w := c.Add("m"), c.Add("a"), c.Add("w")
	keys, images := testrelease.KeysFile(t), t.TempDir()
	w.Flags = []string{"--release-keys", keys}
	m.StartManager("--release-keys", keys, "--images", images)
	m.AwaitNodes(v1.NodeReady, "m")
	a.JoinAs("manager", m, "--listen", ":7070", "--release-keys", keys)
	m.AwaitQuorum(m, a)
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "a", "w")
	at := makeBundles(m)
	// hasAllOf reads a release back from a manager, as a worker of any architecture could.
	hasAllOf := func(manager *harness.Node, r standIn) bool {
		err := manager.Try("bundle", "create", "-f", at("web.yaml"), "--allow-missing", "--image", r.Image,
			"--key", at("key"), "-o", at("copy.bundle")).Err
		out := manager.Try("release", "verify", at("copy.bundle"), "--signers", keys).Out
		return err == nil && strings.Contains(out, "amd64") && strings.Contains(out, "arm64")
	}
	old, future := newStandIn(t, "0.2.1", 1000).signed(), newStandIn(t, "9.9.0", 1000).signed()
	pinned := newStandIn(t, "0.2.0", 1000).signed()
	m.Ctl("image", "import", "--pin", pinned.file())
	m.Ctl("image", "import", old.file())
	m.Ctl("image", "import", future.file())
	c.Await("the other manager has both architectures", func() bool { return hasAllOf(a, old) && hasAllOf(a, future) })

	r := newStandIn(t, "9.1.0", 1000).signed()
	harness.Must(r.t, os.WriteFile(at("upgrade.yaml"), []byte(r.upgrade("")), 0o600))
	create := []string{"bundle", "create", "-f", at("upgrade.yaml"), "--key", at("key"), "-o", at("site.bundle")}
	m.Ctl(append(create, "--image", r.file())...)
	m.Ctl("bundle", "apply", at("site.bundle"), "--receipt", at("receipt"))
	r.await(m, v1.UpgradeStaged, "")
	c.Await("the other manager has all of the bundle", func() bool { return hasAllOf(a, r) })
	c.Await("the old release is gone", func() bool {
		return !strings.Contains(m.Ctl("get", "images")+m.Ctl("get", "imagecopies"), old.Image)
	})
	if !hasAllOf(m, future) || !hasAllOf(m, pinned) {
		t.Error("a newer or a pinned release was removed")
	}
	// The next bundle need not carry the release again.
	m.Ctl(append(create, "--receipt", at("receipt"), "--authority", filepath.Join(m.DataDir, "keys/ca.crt"))...)
	ran := m.Try("image", "rm", "--all", r.Image)
	if !ran.OK() || !strings.Contains(ran.Stderr, "upgrade/warren needs") {
		t.Errorf("image rm: %v, %q; want a warning", ran.Err, ran.Stderr)
	}

	m.Ctl("delete", "upgrade/warren")
	r = newStandIn(t, "9.2.0", 1000).signed()
	harness.Must(r.t, r.WriteFile(filepath.Join(images, "warren-release_9.2.0.tar")))
	m.Apply(r.upgrade(""))
	r.await(m, v1.UpgradeStaged, "")
	c.Await("the other manager has all of the file", func() bool { return hasAllOf(a, r) })
	for _, n := range []*harness.Node{m, a, w} {
		checkNoReleaseIsUnpacked(n)
	}
}
