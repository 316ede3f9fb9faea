//go:build e2e

package node

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestSiteRecoveryIntoPool recovers a site into a volume pool, and then uses that backup by its ID.
func TestSiteRecoveryIntoPool(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	old := startPoolNode(t, "--allow-host-path", dir)
	id := old.backUpSite(dir, pass)
	old.KillWarren()

	w := &poolNode{Node: harness.New(t).Add("a")}
	_, err := w.AddDisk()
	harness.Must(w.T, err)
	w.Warren("recover", "--from", dir, "--passphrase-file", pass, "--lost-node", "n1", "--volume-pool", "512Mi").Must().Text()
	_, err = os.Stat(w.image())
	harness.Must(w.T, err)
	w.StartAlone()
	w.AwaitReady()
	awaitCount(w.Node, "db", "1")
	w.Ctl("volume", "restore", "copy", "--from", dir, "--backup", id, "--passphrase-file", pass)
	contains(t, "the copy", w.Ctl("volume", "export", "copy"), "./rows")
	for _, verb := range [][]string{{"list"}, {"verify"}, {"extract", "--to", dir + "/out"}, {"rm", "--yes"}} {
		args := append([]string{"backup"}, verb...)
		out := w.Ctl(append(args, dir, "--backup", id, "--output", "json", "--passphrase-file", pass)...)
		if strings.Count(out, `"id"`) != 1 || !strings.Contains(out, id) {
			t.Errorf("backup %s printed %s, want only backup %s", verb[0], out, id)
		}
	}
}

func TestRecoveryPoolsAVolumeWithAStandby(t *testing.T) {
	t.Parallel()
	dir, pass := backupDir(t)
	old := startPoolNode(t, "--allow-host-path", dir)
	old.Apply("{apiVersion: warren.io/v1, kind: Volume, metadata: {name: db}, spec: {standby: {every: 1m}}}")
	old.backUpSite(dir, pass)
	old.KillWarren()

	w := &poolNode{Node: harness.New(t).Add("a")}
	w.Warren("recover", "--from", dir, "--passphrase-file", pass, "--lost-node", "n1").Must().Text()
	w.StartAlone()
	w.AwaitReady()
	awaitCount(w.Node, "db", "1")
	w.Await("the volume is on XFS or Btrfs", func() bool {
		return regexp.MustCompile(`reason: (Pool|Reflink)`).MatchString(w.Ctl("get", "volume", "db", "-o", "yaml"))
	})
}

// backUpSite returns the ID of the backup of volume db.
func (w *poolNode) backUpSite(dir, pass string) string {
	var id []string
	w.Apply("{apiVersion: warren.io/v1, kind: Secret, metadata: {name: vault}, " +
		"spec: {stringData: {pass: correct horse battery}}}")
	w.Apply("{apiVersion: warren.io/v1, kind: BackupTarget, metadata: {name: stick}, " +
		"spec: {url: " + dir + ", passphrase: {secret: vault, key: pass}}}")
	w.Await("the site is backed up", func() bool {
		run, list := w.Try("backup", "run", "stick"), w.Try("backup", "list", dir, "--passphrase-file", pass)
		id = regexp.MustCompile(`volume/db +(\w+)`).FindStringSubmatch(list.Out)
		return run.Code == 0 && id != nil
	})
	return id[1]
}
