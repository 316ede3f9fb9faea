//go:build e2e

package secondday

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// release is a version of warrenctl.
type release string

const (
	current release = "current"
	last    release = "last"
)

const (
	helloImage = "warren.io/hello:1"
	// volumeImage is the same with VOLUME /data.
	volumeImage = "warren.io/hello:volume"
)

// site is a manager and a worker, and the desk of their operator.
type site struct {
	*harness.Cluster
	manager, worker *harness.Node
	dir             string          // has all of the operator's files; both nodes may use it
	repo            *gittest.Server // nil until an app comes from git
	office          office
	disk            *testbed.Disk // of the worker
	diskUnmounted   bool
	clients         map[release]string // paths of warrenctl
	client          release            // whose warrenctl runs the next command
	journal         []string           // what was done so far
	serial          int
}

func newSite(t *testing.T) *site {
	c := harness.New(t)
	s := &site{Cluster: c, manager: c.Add("m"), worker: c.Add("w"), dir: t.TempDir(), client: current}
	s.clients = map[release]string{current: s.manager.Binary("warrenctl")}
	return s
}

// open starts the nodes.
func (s *site) open() {
	s.write("passphrase", "correct horse\n") // as echo writes it
	s.write("kiosk/other.yaml", config("kiosk-other", 0))
	s.writeVolumeImage()
	s.worker.Flags = []string{"--allow-host-path", s.dir}
	s.start(s.manager)
	s.manager.AwaitNodes(v1.NodeReady, "m")
	s.join()
	s.importImages(s.manager)
	s.ctl("create", "secret", "vault", "--from-file", "passphrase="+s.path("passphrase"))
}

func (s *site) start(n *harness.Node) {
	s.note("warren starts on %s", n.Name)
	if n == s.manager {
		harness.Must(s.T, s.office.listen(s.T, n.Host))
		n.StartManager("--allow-host-path", s.dir, "--manifests", s.path("kiosk"))
	} else {
		if s.diskUnmounted {
			harness.Must(s.T, s.disk.Mount())
			s.diskUnmounted = false
		}
		n.StartAgain()
	}
}

func (s *site) join() {
	s.note("w joins")
	disk, err := s.worker.AddDisk()
	harness.Must(s.T, err)
	s.disk, s.diskUnmounted = disk, false
	s.worker.Join(s.manager)
	s.manager.AwaitNodes(v1.NodeReady, "w")
	s.importImages(s.worker)
}

func (s *site) importImages(n *harness.Node) {
	n.ImportImage(s.manager)
	s.manager.Ctl("image", "import", s.path("volume-image.tar"), "--node", n.Name)
}

func (s *site) writeVolumeImage() {
	img := artifacts.HelloImage(s.T)
	file, err := img.ConfigFile()
	harness.Must(s.T, err)
	file.Config.Volumes = map[string]struct{}{"/data": {}}
	img, err = mutate.Config(img, file.Config)
	harness.Must(s.T, err)
	tag, err := name.NewTag(volumeImage)
	harness.Must(s.T, err)
	harness.Must(s.T, tarball.WriteToFile(s.path("volume-image.tar"), tag, img))
}

func (s *site) node(name string) *harness.Node {
	if name == s.worker.Name {
		return s.worker
	}
	return s.manager
}

func (s *site) otherNode(name string) string {
	if name == s.worker.Name {
		return s.manager.Name
	}
	return s.worker.Name
}

// powerOff ends all that runs on a node.
func (s *site) powerOff(n *harness.Node) {
	s.note("%s loses power", n.Name)
	n.CutPower()
	s.diskUnmounted = s.diskUnmounted || n == s.worker
}

// try runs warrenctl on the manager. It returns the standard output, both outputs, and the exit code.
func (s *site) try(args ...string) (out, all string, code int) {
	s.T.Helper()
	r := s.manager.Run("", s.clients[s.client], args...)
	line := "warrenctl"
	if s.client != current {
		line += "-" + string(s.client)
	}
	line += " " + strings.ReplaceAll(strings.Join(args, " "), s.dir+"/", "")
	if !r.OK() {
		line += fmt.Sprintf("   # exit code %d", r.Code)
	}
	s.journal = append(s.journal, line)
	return r.Out, r.Text(), r.Code
}

// ctl runs warrenctl, which must succeed, and returns its standard output.
func (s *site) ctl(args ...string) string {
	s.T.Helper()
	out, all, code := s.try(args...)
	if code != 0 {
		s.T.Fatalf("%s\n%s", s.journal[len(s.journal)-1], all)
	}
	return out
}

// note adds something other than a command to the journal.
func (s *site) note(format string, args ...any) {
	s.journal = append(s.journal, "# "+fmt.Sprintf(format, args...))
}

func (s *site) path(file string) string { return filepath.Join(s.dir, file) }

// next returns a number that is greater than all before.
func (s *site) next() int {
	s.serial++
	return s.serial
}

// newDir makes an empty directory on the desk.
func (s *site) newDir(prefix string) string {
	dir := s.path(fmt.Sprintf("%s-%d", prefix, s.next()))
	harness.Must(s.T, os.Mkdir(dir, 0o755))
	return dir
}

// write replaces a file on the desk at once, and returns its path.
func (s *site) write(file, text string) string {
	s.T.Helper()
	tmp, to := s.path(".new"), s.path(file)
	harness.Must(s.T, errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(tmp, []byte(text), 0o700), os.Rename(tmp, to)))
	return to
}

// volume returns a volume that must exist.
func (s *site) volume(name string) *v1.Volume {
	s.T.Helper()
	v := harness.Find[v1.Volume](s.manager, "volumes", name)
	if v == nil {
		s.T.Fatalf("there is no volume %q", name)
	}
	return v
}
