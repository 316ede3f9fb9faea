//go:build e2e

package release

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// site has the machines whose directories are in testdata/RELEASE/site, always at the same addresses. The manager
// keeps the volume db in a pool, and backs up to a directory. The standby is both a standby manager and the standby
// of db. The laptop reaches them through the relay.
type site struct {
	*harness.Cluster
	dir                             string
	relay, laptop, manager, standby *harness.Node
}

func newSite(t *testing.T, release string) *site {
	s := &site{Cluster: harness.New(t), dir: filepath.Join("testdata", release, "site")}
	s.manager, s.standby, s.relay, s.laptop = s.Add("manager"), s.Add("standby"), s.Add("relay"), s.Add("laptop")
	s.laptop.Env = []string{"HOME=" + s.laptop.DataDir, "WARREN_SERVER=", "HTTPS_PROXY=", "https_proxy="}
	return s
}

// forSites runs a test on the site of each release that has one. See hack/released/files.
func forSites(t *testing.T, test func(*testing.T, *site)) {
	t.Parallel()
	for _, release := range recorded(t, "site") {
		t.Run(release, func(t *testing.T) { test(t, newSite(t, release)) })
	}
}

func TestStoredSite(t *testing.T) {
	if os.Getenv("WARREN_RELEASED_FILES") != "" {
		newSite(t, meta.LastRelease).record()
	}
	t.Run("relay and pool", func(t *testing.T) { forSites(t, testRelayAndPool) })
	t.Run("standby", func(t *testing.T) { forSites(t, testStandby) })
	t.Run("repository", func(t *testing.T) { forSites(t, testRepository) })
}

func testRelayAndPool(t *testing.T, s *site) {
	for _, n := range []*harness.Node{s.relay, s.laptop, s.manager} {
		s.unpack(n.Name, n.DataDir)
	}
	s.startRelay()
	awaitLine(s.laptop, `shop +Silent +0\.\d`, "site", "list") // with the release from its last contact
	awaitLine(s.laptop, `anna `, "site", "users")
	awaitLine(s.laptop, `bob .*viewer`, "site", "users")

	s.manager.Start("run", "--listen", s.manager.APIAddress()) // a pool is mounted without its flag
	awaitLine(s.laptop, `shop +Connected `, "site", "list")
	s.laptop.Env = append(s.laptop.Env, "WARREN_CONTEXT=shop")
	awaitLine(s.laptop, `db `, "get", "volumes")
	checkVolume(s.laptop, second)
	s.laptop.Ctl("volume", "restore", "db", "first")
	checkVolume(s.laptop, first)
}

func testStandby(t *testing.T, s *site) {
	n := s.standby
	s.unpack(n.Name, n.DataDir)
	n.Start("run", "--listen", n.APIAddress())
	awaitLine(n, `node/standby has taken over`, "cluster", "takeover", "--yes")
	n.Await("db is on the standby", func() bool { return volumeStatus(n).Node == n.Name })
	checkVolume(n, second)
}

func testRepository(t *testing.T, s *site) {
	n, repository := s.manager, t.TempDir()
	s.unpack("repository", repository)
	file := filepath.Join(t.TempDir(), "passphrase")
	must(t, os.WriteFile(file, []byte(passphrase), 0o600))
	key := "--passphrase-file=" + file
	n.Ctl("backup", "verify", repository, key)
	n.Warren("recover", "--from", repository, "--lost-node", s.standby.Name, key).Must()
	n.Start("run", "--listen", n.APIAddress())
	awaitLine(n, regexp.QuoteMeta(image), "image", "list")
	checkVolume(n, second)

	list := n.Ctl("backup", "list", repository, "volume/db", key)
	ids := regexp.MustCompile(`volume/db +(\S+)`).FindAllStringSubmatch(list, -1) // the newest first
	if len(ids) != 2 {
		t.Fatalf("want two backups of db:\n%s", list)
	}
	n.Ctl("volume", "restore", "db", "--from", repository, "--backup", ids[1][1], key)
	checkVolume(n, first)
}

// record has the programs of the last release write the site.
func (s *site) record() {
	t, m, files := s.T, s.manager, s.T.TempDir()
	bin := output(t, ".", "../../hack/released/build")
	for _, n := range s.Nodes {
		n.BinDir = bin
	}
	s.startRelay()
	var token []byte
	s.Await("the relay has written a token", func() bool {
		token, _ = os.ReadFile(filepath.Join(s.relay.DataDir, "admin.token"))
		return len(token) > 0
	})
	secret := func(n *harness.Node, args ...string) string { return strings.TrimSpace(n.Ctl(args...)) }
	s.laptop.Ctl("site", "login", strings.TrimSpace(string(token)), "--user", "anna")
	s.laptop.Ctl("--config", filepath.Join(files, "bob.yaml"), "site", "login", secret(s.laptop, "site", "invite", "bob"))

	repository := t.TempDir()
	m.StartManager("--volume-pool", "512Mi", "--allow-host-path", repository, "--relay-token", secret(s.laptop, "site", "add", "shop"))
	awaitLine(s.laptop, `shop +Connected `, "site", "list")
	s.laptop.Ctl("site", "grant", "bob", "viewer", "all")
	s.standby.Start("join", m.APIAddress(), "--token", secret(m, "token", "create", "--role", "standby"),
		"--node-name", s.standby.Name, "--listen", s.standby.APIAddress())
	m.AwaitNodes(v1.NodeReady, m.Name, s.standby.Name)
	importImage(m)

	const volume = "{apiVersion: warren.io/v1, kind: Volume, metadata: {name: db}, spec: {node: manager%s}}"
	m.Apply(fmt.Sprintf(volume, ""))
	importVolume(m, first)
	m.Ctl("volume", "snapshot", "db", "first")
	m.Ctl("create", "secret", "stick", "--from-literal", "passphrase="+passphrase)
	m.Apply(fmt.Sprintf("{apiVersion: warren.io/v1, kind: BackupTarget, metadata: {name: stick}, "+
		"spec: {url: %q, passphrase: {secret: stick, key: passphrase}}}", repository))
	m.Ctl("backup", "run", "stick")
	importVolume(m, second)
	m.Ctl("backup", "run", "stick")
	m.Apply(fmt.Sprintf(volume, ", standby: {every: 1h, node: standby}"))
	s.Await("the standby knows that it has a copy", func() bool {
		status := volumeStatus(s.standby)
		return status.Standby.OnTime()
	})
	awaitLine(m, `standby +standby +yes`, "cluster", "status")

	for _, n := range []*harness.Node{s.standby, m} {
		n.Warren("stop", "--all").Must()
	}
	must(t, s.relay.Cmd.Process.Signal(os.Interrupt))
	must(t, s.relay.AwaitExit())
	s.releasePool(m, "volume-pool")
	s.releasePool(s.standby, "volumes/pool") // the automatic one
	s.pack("repository", repository)
	for _, n := range s.Nodes {
		s.pack(n.Name, n.DataDir)
	}
}

// releasePool waits until the kernel has let go of a pool. A copy that is made before then is torn.
func (s *site) releasePool(n *harness.Node, dir string) {
	image := filepath.Join(n.DataDir, dir, "volumes.img")
	if _, err := os.Stat(image); err != nil {
		s.T.Fatalf("%s has no pool, as on XFS and Btrfs: %v", n.Name, err)
	}
	n.CutPower()
	s.Await("the pool of "+n.Name+" is detached", func() bool { return output(s.T, ".", "losetup", "--associated", image) == "" })
}

// pack leaves out containerd's files and programs, which are large, and which the upgrade tests of e2e/network cover.
// The POSIX format keeps the nanoseconds by which a standby recognizes its files.
func (s *site) pack(what, dir string) {
	must(s.T, os.MkdirAll(s.dir, 0o755))
	sparse := s.T.TempDir() // tar finds no holes in preallocated files
	output(s.T, ".", "cp", "--archive", "--sparse=always", dir+"/.", sparse)
	output(s.T, ".", "tar", "--format=posix", "--sparse", "--exclude=./containerd", "--exclude=./bin",
		"-czf", filepath.Join(s.dir, what+".tar.gz"), "-C", sparse, ".")
}

func (s *site) unpack(what, dir string) {
	unpack(s.T, filepath.Join(s.dir, what+".tar.gz"), dir, "--numeric-owner")
}

func (s *site) startRelay() {
	s.relay.Start("relay", "--advertise", s.relay.Address.Addr().String()+":443", "--data-dir", s.relay.DataDir)
}

// awaitLine repeats a command until it succeeds, and prints a line that begins with a pattern.
func awaitLine(n *harness.Node, pattern string, args ...string) {
	n.T.Helper()
	line := regexp.MustCompile("(?m)^" + pattern)
	n.AwaitSeeing(fmt.Sprintf("warrenctl prints %q", pattern), func() (string, bool) {
		r := n.Try(args...)
		return r.String(), r.OK() && line.MatchString(r.Out)
	})
}

func volumeStatus(n *harness.Node) (status v1.VolumeStatus) {
	for _, v := range harness.Items[v1.Volume](n, "volumes") {
		status = v.Status
	}
	return status
}

// image has one short file, which keeps the repository small.
const image = "warren.io/noise:1"

func importImage(n *harness.Node) {
	noise, err := random.Image(100, 1)
	must(n.T, err)
	config, err := noise.ConfigFile()
	must(n.T, err)
	config.OS, config.Architecture = "linux", runtime.GOARCH
	noise, err = mutate.ConfigFile(noise, config)
	must(n.T, err)
	file := filepath.Join(n.T.TempDir(), "image.tar")
	must(n.T, tarball.WriteToFile(file, name.MustParseReference(image), noise))
	n.Ctl("image", "import", file)
}

// entry is a file of the volume. The data of a link is its target.
type entry struct {
	kind  byte
	mode  int64
	owner int
	data  string
}

// The two versions of the volume. They differ in a small file, and in the last block of a large one.
var first, second = content("row 1\n"), content(rows)

func content(rows string) map[string]entry {
	return map[string]entry{
		"empty":  {tar.TypeDir, 0o750, 70, ""},
		"latest": {tar.TypeSymlink, 0o777, 70, "rows"},
		"rows":   {tar.TypeReg, 0o640, 70, rows},
		"table":  {tar.TypeReg, 0o600, 71, strings.Repeat("cell", 1<<18) + rows},
	}
}

func importVolume(n *harness.Node, files map[string]entry) {
	var archive strings.Builder
	w := tar.NewWriter(&archive)
	for path, f := range files {
		h := &tar.Header{Name: path, Typeflag: f.kind, Mode: f.mode, Uid: f.owner, Size: int64(len(f.data)), ModTime: time.Now()}
		if f.kind == tar.TypeSymlink {
			h.Linkname, h.Size = f.data, 0
		}
		must(n.T, w.WriteHeader(h))
		_, err := io.WriteString(w, f.data[:h.Size])
		must(n.T, err)
	}
	must(n.T, w.Close())
	n.Feed(archive.String(), "volume", "import", "db", "-").Must()
}

// checkVolume compares all files of the volume db.
func checkVolume(n *harness.Node, want map[string]entry) {
	n.T.Helper()
	file := filepath.Join(n.T.TempDir(), "db.tar")
	awaitLine(n, "", "volume", "export", "db", "-o", file)
	got := map[string]entry{}
	r := tar.NewReader(strings.NewReader(readFile(n.T, file)))
	for h, err := r.Next(); !errors.Is(err, io.EOF); h, err = r.Next() {
		must(n.T, err)
		data, err := io.ReadAll(r)
		must(n.T, err)
		got[filepath.Clean(h.Name)] = entry{h.Typeflag, h.Mode, h.Uid, h.Linkname + string(data)}
	}
	delete(got, ".")
	if !maps.Equal(got, want) {
		n.T.Errorf("the volume has %v, want %v", got, want)
	}
}

func (e entry) String() string {
	return fmt.Sprintf("%c %o %d, %d bytes ending in %q", e.kind, e.mode, e.owner, len(e.data), e.data[max(0, len(e.data)-24):])
}
