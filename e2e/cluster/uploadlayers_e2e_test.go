//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/layout"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/buildapp"
)

// fewBytes is enough for the metadata of an image, and for the calls.
const fewBytes = 24 << 10

// Flags of skopeo for OCI archives.
const (
	asDocker25 = "--dest-oci-accept-uncompressed-layers"
	asZstd     = "--dest-compress-format=zstd"
)

// converted returns a version as the library of podman and buildah writes it, in the format docker-archive, oci-archive or oci.
func (a appVersions) converted(version int, format string, flags ...string) string {
	a.t.Helper()
	from, to := filepath.Join(a.t.TempDir(), "saved.tar"), filepath.Join(a.t.TempDir(), "app")
	a.must(os.WriteFile(from, a.saved(version), 0o600))
	args := append([]string{"copy", "--insecure-policy", "docker-archive:" + from, fmt.Sprintf("%s:%s:docker.io/library/app:%d", format, to, version)}, flags...)
	if out, err := exec.Command("skopeo", args...).CombinedOutput(); err != nil {
		a.t.Fatalf("skopeo %q: %v: %s", args, err, out)
	}
	return to
}

func (a appVersions) read(file string) string {
	data, err := os.ReadFile(file)
	a.must(err)
	return string(data)
}

// checkImport imports over a link that has to carry at most so many bytes, and returns what the command has said.
func (m *machine) checkImport(t *testing.T, most int64, stdin string, args ...string) string {
	t.Helper()
	socket, sent := m.limitedLink(t, 4*uploadSize)
	out, errs, err := m.Run(stdin, m.Binary("warrenctl"), append([]string{"--server", "unix://" + socket, "image", "import"}, args...)...)
	t.Logf("%q sent %d bytes: %s%s", args, sent.Load(), out, errs)
	if err != nil || sent.Load() > most || !strings.Contains(out+errs, "sent ") {
		t.Fatalf("%q sent %d bytes, want at most %d, and a report: %v", args, sent.Load(), most, err)
	}
	return errs
}

// digestOfImage returns the digest of an image that has to be complete.
func (m *machine) digestOfImage(t *testing.T, name string) string {
	t.Helper()
	s := m.dial()
	defer s.Close()
	all, err := s.Host.ListImages(t.Context())
	for _, i := range all {
		if v1.ImageName(i.Name) == name && i.Status == "" {
			return i.Digest
		}
	}
	t.Fatalf("%s is not complete on %s: %v, %+v", name, m.Name, err, all)
	return ""
}

func TestImportSendsWhatIsLacking(t *testing.T) {
	t.Parallel()
	installClients(t)
	c, app := newCluster(t), appVersions{t}
	m, w := c.machine("m"), c.machine("w")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "m", "w")
	m.Ctl("image", "import", app.converted(1, "oci-archive"))

	// The node has gzip. A stream on its own socket is converted by containerd.
	podman := app.converted(1, "docker-archive")
	m.checkImport(t, fewBytes, app.read(podman), "-", "--name", "thin:1")
	if _, errs, err := m.Run(app.read(podman), m.Binary("warrenctl"), "image", "import", "-", "--name", "whole:1"); err != nil {
		t.Fatalf("on the node's socket: %v, %s", err, errs)
	}
	if thin, whole := m.digestOfImage(t, "thin:1"), m.digestOfImage(t, "whole:1"); thin != whole {
		t.Errorf("the image has the digest %s, but %s if it is sent whole", thin, whole)
	}
	m.checkImport(t, uploadChange*3/2, string(app.saved(2)), "-", "--from", podman)
	packed := filepath.Join(t.TempDir(), "app.tar.gz")
	app.must(exec.Command("tar", "-czf", packed, "-C", app.converted(1, "oci"), ".").Run())
	m.checkImport(t, fewBytes, "", packed, "--name", "packed:1", "--all")

	dir := app.converted(1, "oci", asDocker25)
	m.checkImport(t, fewBytes, "", dir)
	index, err := layout.ImageIndexFromPath(dir)
	app.must(err)
	stated, err := index.IndexManifest()
	app.must(err)
	if got := m.digestOfImage(t, "app:1"); got != stated.Manifests[0].Digest.String() {
		t.Errorf("the image has the digest %s, but its archive states %s", got, stated.Manifests[0].Digest)
	}
	m.checkImport(t, fewBytes, "", app.converted(1, "oci-archive", asDocker25), "--node", "w")
	w.digestOfImage(t, "app:1")

	zstd := app.converted(1, "oci-archive", asZstd)
	if said := m.checkImport(t, 3*uploadSize, "", zstd, "--name", "zstd:1"); !strings.Contains(said, "in another compression") {
		t.Errorf("no note says why the layers are sent: %s", said)
	}
	m.checkImport(t, fewBytes, app.read(zstd), "-", "--name", "zstd:2")
	m.Apply(appService(2), "--wait")
}

func TestImportOfDockerSave(t *testing.T) {
	t.Parallel()
	w := newWorkshop(t)
	d := startDocker(w.machine("docker").developerOf(w.m, "ci", v1.RoleOperator))
	w.dev.Env = append(w.dev.Env, "DOCKER_HOST=unix://"+d.socket, "DOCKER_BUILDKIT=0")
	client, _ := filepath.Abs("../../.build/docker/usr/bin/docker")
	docker := func(args ...string) string {
		out, errs, err := w.dev.Run("", client, args...)
		if err != nil {
			t.Fatalf("docker %q: %v, %s", args, err, errs)
		}
		return out
	}
	w.Describe("build: ., " + quickly)
	earlier := filepath.Join(t.TempDir(), "earlier.tar")
	for version := 1; version <= 3; version++ {
		w.Edit(version)
		docker("build", "-t", "shop-web", w.Dir)
		switch archive := docker("save", "shop-web"); version {
		case 1:
			w.m.checkImport(t, int64(len(archive))*3/4, archive, "-")
		case 2: // only the layer with the changed line
			w.m.checkImport(t, buildapp.Noise+fewBytes, archive, "-")
			docker("save", "-o", earlier, "shop-web")
		case 3:
			w.m.checkImport(t, fewBytes, archive, "-", "--from", earlier)
		}
	}
	w.apply()
	w.Check(w.dev, 3)
}

func TestImportIsCompressedAndResumes(t *testing.T) {
	t.Parallel()
	m, app := newCluster(t).machine("m"), appVersions{t}
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	archive := string(app.saved(1)) // noise, and a program that shrinks to less than half
	socket, first := m.limitedLink(t, uploadSize)
	if _, _, err := m.Run(archive, m.Binary("warrenctl"), "--server", "unix://"+socket, "image", "import", "-"); err == nil {
		t.Fatal("the import succeeded although its link was cut")
	}
	noise := int64(len(app.data(1)))
	m.checkImport(t, noise+(int64(len(archive))-noise)*3/4-first.Load(), archive, "-")
	m.Apply(appService(1), "--wait")
}

func TestImportFindsNoLayerOfAnotherProject(t *testing.T) {
	t.Parallel()
	installClients(t)
	m, app := newCluster(t).machine("m"), appVersions{t}
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	m.Ctl("image", "import", "--name", "blog/web:1", app.converted(1, "oci-archive"))
	sam := colleague{developer{m, "sam", t.TempDir()}}
	sam.ctl(true, "login "+m.APIAddress()+" --token "+m.Ctl("token", "create", "--role", "operator", "--project", "shop", "--user", "sam"), "")

	sam.ctl(false, "image import --name shop/web:1 "+sam.file("thin.tar", withoutLayers(t, app.converted(1, "oci", asDocker25))), "was not pushed")
	podman := app.converted(1, "docker-archive")
	sam.ctl(false, "image import --node m --name shop/web:1 "+podman, "imports images on the manager")
	sam.ctl(true, "image import --name shop/web:1 "+podman, "Mi for an archive")
	if _, errs, err := m.Try(sam.args("image import --name shop/web:2 " + podman)...); err != nil || strings.Contains(errs, "Mi for an archive") {
		t.Errorf("the project's own layers are sent again: %v, %s", err, errs)
	}
}
