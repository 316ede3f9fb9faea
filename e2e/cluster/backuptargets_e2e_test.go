//go:build e2e

package cluster

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

// backedUpSite is the manager m, and the worker a with the volume db.
type backedUpSite struct {
	*harness.Cluster
	m, a *harness.Node
	data string // the directory of the volume
}

func newBackedUpSite(c *harness.Cluster, managerFlags ...string) backedUpSite {
	s := backedUpSite{Cluster: c, m: c.Add("m"), a: c.Add("a")}
	s.m.StartManager(managerFlags...)
	s.m.AwaitNodes(v1.NodeReady, "m")
	s.a.Join(s.m)
	s.m.AwaitNodes(v1.NodeReady, "a")
	s.m.ImportImage(s.m)
	s.m.Apply(strings.Replace(rows, "metadata: {name: db}\n---", "metadata: {name: db}\nspec: {node: a}\n---", 1), "--wait")
	c.Await("the volume has data", func() bool {
		all := harness.Items[v1.Volume](s.m, "volumes")
		if len(all) == 1 && all[0].Status.Made {
			s.data = all[0].Status.Path
		}
		return s.data != ""
	})
	s.write("large", 4<<20)
	return s
}

func (s backedUpSite) write(name string, size int) {
	data := make([]byte, size)
	_, _ = rand.Read(data)
	harness.Must(s.T, os.WriteFile(filepath.Join(s.data, name), data, 0o600))
}

func (s backedUpSite) applyTarget(name, url, fields string, credentials map[string][]byte) {
	values := map[string][]byte{"passphrase": []byte("correct horse battery")}
	maps.Copy(values, credentials)
	data, err := json.Marshal(values)
	harness.Must(s.T, err)
	s.m.Apply(fmt.Sprintf(`apiVersion: warren.io/v1
kind: Secret
metadata: {name: %[1]s}
spec: {data: %[2]s}
---
apiVersion: warren.io/v1
kind: BackupTarget
metadata: {name: %[1]s}
spec: {url: %[3]q, passphrase: {secret: %[1]s, key: passphrase}, %[4]s}
`, name, data, url, fields))
}

// found returns what a target has of the volume.
func (s backedUpSite) found(target string) v1.BackupInventory {
	for _, series := range harness.Items[v1.BackupSeries](s.m, "backupseries") {
		if series.Spec.Target == target && series.Spec.Volume == "db" {
			return series.Status.Found
		}
	}
	return v1.BackupInventory{}
}

func (s backedUpSite) runFails(target, cause string) {
	s.T.Helper()
	if r := s.m.Try("backup", "run", target); r.OK() || !strings.Contains(r.Out, cause) {
		s.T.Errorf("backup run %s: %v\nwant a failure with %q", target, r, cause)
	}
}

// awaitRounds waits until a node has made some more successful attempts.
func (s backedUpSite) awaitRounds(on *harness.Node, more int) {
	s.T.Helper()
	count := func() (sum int) {
		page := on.Get("/metrics").Body
		for _, m := range regexp.MustCompile(`warren_backup_attempts_total\{result="ok".* (\d+)`).FindAllStringSubmatch(page, -1) {
			n, _ := strconv.Atoi(m[1])
			sum += n
		}
		return sum
	}
	want := count() + more
	s.Await("more rounds on "+on.Name, func() bool { return count() >= want })
}

// modificationTimes leaves out what vanishes meanwhile.
func modificationTimes(dirs ...string) map[string]time.Time {
	times := map[string]time.Time{}
	for _, dir := range dirs {
		_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err == nil {
				times[path] = info.ModTime()
			}
			return nil
		})
	}
	return times
}

// TestSiteBacksUpToNodes uses a stick in the manager, and the data directory of the worker.
func TestSiteBacksUpToNodes(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	holder := c.Add("stick")
	if _, err := holder.AddDisk(); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(holder.DataDir, "shop")
	s := newBackedUpSite(c, "--allow-host-path", holder.DataDir)

	s.applyTarget("stick", t.TempDir(), "", nil)
	s.runFails("stick", "--allow-host-path")
	s.applyTarget("stick", dir, "every: 1s, keep: {last: 2}", nil)
	s.applyTarget("worker", "node://a", "", nil)
	t.Log(s.m.Ctl("backup", "run", "worker"))
	s.m.AwaitOutput(`stick +Restorable +1/1.*\nworker +Restorable +0/1`, "get", "backuptargets")
	s.m.AwaitOutput(`images: 1 backup`, "why", "backuptarget/stick")
	s.m.AwaitOutput(`worker: 1 backup.*same disk`, "describe", "volume/db")
	if page := s.m.Get("/metrics").Body; !strings.Contains(page, `warren_backup_restorable{of="volume/db",target="stick"} 1`) {
		t.Error("the metrics do not show that the volume can be restored")
	} else if !strings.Contains(page, `warren_backup_newest_timestamp_seconds{of="volume/db",target="stick"}`) {
		t.Error("the metrics lack the time of the volume's backup")
	}

	first := s.found("stick")
	for range 3 {
		last := s.found("stick").ID
		s.write("small", 100)
		s.Await("another backup", func() bool { return s.found("stick").ID != last })
	}
	if now := s.found("stick"); now.Backups != 2 || now.Stored > first.Stored*11/10 {
		t.Errorf("the target has %+v after %+v; want 2 backups that share their data", now, first)
	}

	written := []string{dir, filepath.Join(s.a.DataDir, "backup-series"), filepath.Join(s.m.DataDir, "backup-series")}
	s.Await("rounds that write neither to the store nor to a disk", func() bool {
		revision, files := s.m.Revision(), modificationTimes(written...)
		s.awaitRounds(s.a, 3)
		return s.m.Revision() == revision && maps.Equal(modificationTimes(written...), files)
	})

	last := s.found("stick").ID
	harness.Must(s.T, os.RemoveAll(dir))
	s.Await("the emptied target is filled again", func() bool {
		now := s.found("stick")
		return now.ID != last && now.Backups == 1
	})

	s.m.AwaitOutput(`stick +BackupsLost`, "get", "backuptargets")
	s.m.Ctl("backup", "run", "stick", "--accept-loss")
	s.m.AwaitOutput(`stick +Restorable`, "get", "backuptargets")

	s.Await("the stick is pulled", func() bool { return syscall.Unmount(holder.DataDir, 0) == nil })
	s.runFails("stick", "not mounted")
	s.m.AwaitOutput(`stick +BackupUnavailable +0/1.*\nworker +SameDisk`, "get", "backuptargets")
	if beneath := modificationTimes(dir); len(beneath) > 0 {
		t.Errorf("written beneath the mount point: %v", beneath)
	}

	_, err := holder.AddDisk()
	harness.Must(s.T, err)
	if out := s.m.Ctl("backup", "run", "stick"); strings.Contains(out, "vanished") {
		t.Errorf("a new stick counts as a loss:\n%s", out)
	}
	s.m.AwaitOutput(`stick +Restorable +1/1`, "get", "backuptargets")

	s.m.Apply(fmt.Sprintf("{apiVersion: warren.io/v1, kind: Service, metadata: {name: nvr}, "+
		"spec: {image: 'warren.io/hello:1', mounts: [{path: /media, hostPath: %q}]}}", holder.DataDir))
	s.m.AwaitOutput(`stick +Incomplete +1/1`, "get", "backuptargets")
	s.m.Ctl("patch", "backuptarget/stick", "-p", `{"spec": {"excludeHostData": ["nvr"]}}`)
	s.m.AwaitOutput(`stick +Restorable +1/1`, "get", "backuptargets")
}

// TestSiteBacksUpToServers goes on without the manager, and restores the volume after its node was lost.
func TestSiteBacksUpToServers(t *testing.T) {
	t.Parallel()
	s3, sftp := backupservers.S3(t, t.TempDir()), backupservers.SFTP(t, t.TempDir())
	s := newBackedUpSite(harness.New(t))
	for _, on := range []*harness.Node{s.m, s.a} {
		s3.ServeOn(t, on.Host)
		sftp.ServeOn(t, on.Host)
	}
	wrong := maps.Clone(s3.Credentials)
	wrong["secretAccessKey"] = []byte("mistyped")
	s.applyTarget("s3", s3.URL, "credentials: s3", wrong)
	s.runFails("s3", "access is denied")
	s.applyTarget("s3", s3.URL, "credentials: s3, every: 1s", s3.Credentials)
	s.applyTarget("sftp", sftp.URL, "credentials: sftp, bandwidth: 8Mi", sftp.Credentials)
	s.m.Ctl("backup", "run", "sftp")
	s.m.Ctl("backup", "run", "s3")

	s.awaitRounds(s.a, 2)
	s.m.KillWarren()
	s.a.KillWarren()
	s.a.Start("run")
	s.write("alone", 100)
	s.awaitRounds(s.a, 2)
	s.a.KillWarren()
	s.m.StartManager()
	s.m.AwaitNodes(v1.NodeDown, "a")
	s.runFails("s3", "node a, which makes the backups, is down")

	s.m.Ctl("node", "rm", "a", "--yes-lose-volumes")
	s.m.AwaitOutput(`warrenctl volume restore db --from s3`, "why", "volume/db")
	s.m.Ctl("volume", "restore", "db", "--from", "s3", "--node", "m")
	if found, _ := filepath.Glob(filepath.Join(s.m.DataDir, "volumes/db-*/data/alone")); len(found) != 1 {
		t.Errorf("the file that was written without a manager is in %v", found)
	}
	s.m.Ctl("backup", "run", "s3")
}
