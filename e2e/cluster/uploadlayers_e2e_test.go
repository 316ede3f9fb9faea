//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/layout"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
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
	harness.Must(a.t, os.WriteFile(from, a.saved(version), 0o600))
	args := append([]string{"copy", "--insecure-policy", "docker-archive:" + from, fmt.Sprintf("%s:%s:docker.io/library/app:%d", format, to, version)}, flags...)
	harness.Local(a.t, "skopeo", args...).Must()
	return to
}

func (a appVersions) read(file string) string {
	data, err := os.ReadFile(file)
	harness.Must(a.t, err)
	return string(data)
}

// checkImport imports over a link that has to carry at most so many bytes, and returns what the command has said.
func checkImport(t *testing.T, m *harness.Node, most int64, stdin string, args ...string) string {
	t.Helper()
	socket, sent := limitedLink(t, m, 4*uploadSize)
	r := m.Feed(stdin, append([]string{"--server", "unix://" + socket, "image", "import"}, args...)...)
	t.Logf("%q sent %d bytes: %s%s", args, sent.Load(), r.Out, r.Stderr)
	if !r.OK() || sent.Load() > most || !strings.Contains(r.Text(), "sent ") {
		t.Fatalf("%q sent %d bytes, want at most %d, and a report: %v", args, sent.Load(), most, r.Err)
	}
	return r.Stderr
}

// digestOfImage returns the digest of an image that has to be complete.
func digestOfImage(t *testing.T, m *harness.Node, name string) string {
	t.Helper()
	s := m.Store()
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
	c, app := harness.New(t), appVersions{t}
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	m.Ctl("image", "import", app.converted(1, "oci-archive"))

	// The node has gzip. A stream on its own socket is converted by containerd.
	podman := app.converted(1, "docker-archive")
	checkImport(t, m, fewBytes, app.read(podman), "-", "--name", "thin:1")
	m.Feed(app.read(podman), "image", "import", "-", "--name", "whole:1").Must()
	if thin, whole := digestOfImage(t, m, "thin:1"), digestOfImage(t, m, "whole:1"); thin != whole {
		t.Errorf("the image has the digest %s, but %s if it is sent whole", thin, whole)
	}
	checkImport(t, m, uploadChange*3/2, string(app.saved(2)), "-", "--from", podman)
	packed := filepath.Join(t.TempDir(), "app.tar.gz")
	harness.Local(t, "tar", "-czf", packed, "-C", app.converted(1, "oci"), ".").Must()
	checkImport(t, m, fewBytes, "", packed, "--name", "packed:1", "--all")

	dir := app.converted(1, "oci", asDocker25)
	checkImport(t, m, fewBytes, "", dir)
	index, err := layout.ImageIndexFromPath(dir)
	harness.Must(app.t, err)
	stated, err := index.IndexManifest()
	harness.Must(app.t, err)
	if got := digestOfImage(t, m, "app:1"); got != stated.Manifests[0].Digest.String() {
		t.Errorf("the image has the digest %s, but its archive states %s", got, stated.Manifests[0].Digest)
	}
	checkImport(t, m, fewBytes, "", app.converted(1, "oci-archive", asDocker25), "--node", "w")
	digestOfImage(t, w, "app:1")

	zstd := app.converted(1, "oci-archive", asZstd)
	if said := checkImport(t, m, 3*uploadSize, "", zstd, "--name", "zstd:1"); !strings.Contains(said, "in another compression") {
		t.Errorf("no note says why the layers are sent: %s", said)
	}
	checkImport(t, m, fewBytes, app.read(zstd), "-", "--name", "zstd:2")
	m.Apply(appService(2), "--wait")
}

func TestImportIsCompressedAndResumes(t *testing.T) {
	t.Parallel()
	m, app := harness.New(t).Add("m"), appVersions{t}
	m.StartCluster()
	archive := string(app.saved(1)) // noise, and a program that shrinks to less than half
	socket, first := limitedLink(t, m, uploadSize)
	if m.Feed(archive, "--server", "unix://"+socket, "image", "import", "-").OK() {
		t.Fatal("the import succeeded although its link was cut")
	}
	noise := int64(len(app.data(1)))
	checkImport(t, m, noise+(int64(len(archive))-noise)*3/4-first.Load(), archive, "-")
	m.Apply(appService(1), "--wait")
}

func TestImportFindsNoLayerOfAnotherProject(t *testing.T) {
	t.Parallel()
	installClients(t)
	m, app := harness.New(t).Add("m"), appVersions{t}
	m.StartCluster()
	m.Ctl("image", "import", "--name", "blog/web:1", app.converted(1, "oci-archive"))
	sam := colleague{developer{m, "sam", t.TempDir()}}
	sam.ctl(true, "login "+m.APIAddress()+" --token "+m.Ctl("token", "create", "--role", "operator", "--project", "shop", "--user", "sam"), "")

	sam.ctl(false, "image import --name shop/web:1 "+sam.file("thin.tar", withoutLayers(t, app.converted(1, "oci", asDocker25))), "was not pushed")
	podman := app.converted(1, "docker-archive")
	sam.ctl(false, "image import --node m --name shop/web:1 "+podman, "imports images on the manager")
	sam.ctl(true, "image import --name shop/web:1 "+podman, "Mi for an archive")
	if r := m.Try(sam.args("image import --name shop/web:2 " + podman)...); !r.OK() || strings.Contains(r.Stderr, "Mi for an archive") {
		t.Errorf("the project's own layers are sent again: %v, %s", r.Err, r.Stderr)
	}
}
