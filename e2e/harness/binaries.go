//go:build e2e

package harness

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/e2e/artifacts"
)

// install returns a directory with the programs under test. A build meanwhile does not change them, and all users can
// run them.
func install(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "warren-e2e-")
	Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	Must(t, os.Chmod(dir, 0o755))
	if err := artifacts.Link(artifacts.Warren, filepath.Join(dir, "warren")); err != nil {
		t.Fatalf("%v (try: make build hello)", err)
	}
	Must(t, os.Symlink("warren", filepath.Join(dir, "warrenctl")))
	return dir
}

// Binary returns the path of warren or warrenctl as it was built from this source.
func (c *Cluster) Binary(name string) string { return filepath.Join(c.built, name) }

// Binary returns the path of the node's warren or warrenctl.
func (n *Node) Binary(name string) string {
	return filepath.Join(cmp.Or(n.BinDir, n.Cluster.built), name)
}

// LastRelease builds the last release, unless that is done, and returns its directory for a BinDir.
func LastRelease(t testing.TB) string {
	t.Helper()
	return strings.TrimSpace(Local(t, "../../hack/released/build", meta.LastRelease).Must().Out)
}
