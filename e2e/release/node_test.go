//go:build e2e

package release

import (
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/volumebackup"
)

// TestStoredNode starts a node on the data directory of each release. Its service runs, with its password and its rows.
func TestStoredNode(t *testing.T) {
	t.Parallel()
	forFiles(t, "data.tar.gz", func(t *testing.T, dir string) {
		n := harness.New(t).Add("n1")
		unpack(t, filepath.Join(dir, "data.tar.gz"), n.DataDir)
		_, stored := openBackup(t, dir)
		if hasVolume(dir) {
			addVolume(t, dir, n.DataDir, find[*v1.Volume](t, stored))
		}
		n.Start("run")
		n.ImportImage(n)
		was, is := find[*v1.Service](t, stored).Metadata, n.Service("wiki").Metadata
		if is.UID != was.UID || is.Generation != was.Generation {
			t.Errorf("the service was %+v, and is %+v", was, is)
		}
		n.Ctl("restart", "service/wiki") // it is pinned to the image of that time, which is too large to be recorded
		ask := func(path string) string {
			tasks := n.ReadyTasks()
			if len(tasks) != 1 {
				return ""
			}
			return n.Visit("http://" + net.JoinHostPort(tasks[0].Status.Address, "8080") + path).Body
		}
		n.AwaitText("^PASSWORD="+password+"$", func() string { return ask("/env") })
		if hasVolume(dir) {
			n.AwaitText(fmt.Sprintf("^%d$", strings.Count(rows, "\n")), func() string { return ask("/rows") })
		}
	})
}

// addVolume puts the data of a volume's backup into a data directory, which was recorded without it. The mark has only
// the fields of release 0.2. TestStoredSite has the volumes of later releases as they were on disk.
func addVolume(t *testing.T, dir, dataDir string, v *v1.Volume) {
	t.Helper()
	top := filepath.Join(dataDir, "volumes", v1.DataID(v.Metadata.Name, v.Metadata.UID))
	must(t, os.MkdirAll(filepath.Join(top, "data"), 0o755))
	mark := fmt.Appendf(nil, `{"volume":%q,"uid":%d,"made":"2026-12-25T22:54:00Z"}`, v.Metadata.Name, v.Metadata.UID)
	must(t, os.WriteFile(filepath.Join(top, "volume.json"), mark, 0o600))
	r, err := volumebackup.Open(strings.NewReader(readFile(t, dir, "wiki.volume")), passphrase)
	must(t, err)
	must(t, r.Restore(t.Context(), filepath.Join(top, "data"), &volumebackup.RestoreProgress{}, func() error { return nil }))
}

func TestDataOfALaterRelease(t *testing.T) {
	t.Parallel()
	n := harness.New(t).Add("n1")
	unpack(t, "testdata/0.2/files/data.tar.gz", n.DataDir)
	must(t, os.WriteFile(filepath.Join(n.DataDir, "version"), []byte("9.1\n"), 0o600))
	files := func() map[string]string {
		all := map[string]string{}
		for _, name := range []string{"version", "node.json", "etcd/member/snap/db"} {
			all[name] = readFile(t, n.DataDir, name)
		}
		return all
	}
	before := files()
	const refusal = "upgrade warren to 9.1 or later"
	n.Warren("recover").Want(1, refusal)
	n.Start("run")
	n.AwaitSaying(refusal, "get", "services")
	if n.Terminate(); !maps.Equal(files(), before) {
		t.Error("the node has changed its data")
	}
}
