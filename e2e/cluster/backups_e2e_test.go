//go:build e2e

package cluster

import (
	"crypto/rand"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestBackupsElsewhere keeps backups of a worker's volume on another node, on demand and by schedule. One continues after the worker's
// warren was killed. The data is restored on a third node.
func TestBackupsElsewhere(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster(a)
	m.ImportImage(m)
	a.ImportImage(m)
	m.Apply(strings.Replace(rows, "metadata: {name: db}\n---", "metadata: {name: db}\nspec: {node: a}\n---", 1))
	c.Await("the database runs on a", func() bool { return onlyTask(a).Status.Ready })
	requestRows(a, http.MethodPost, onlyTask(a).Status.Address)
	volume := func(name string) (found v1.Volume) {
		for _, v := range harness.Items[v1.Volume](m, "volumes") {
			if v.Metadata.Name == name {
				found = v
			}
		}
		return found
	}
	c.Await("the manager knows that there is data", func() bool { return volume("db").Status.Made })
	noise, dir := make([]byte, 48<<20), t.TempDir()
	_, _ = rand.Read(noise)
	pass, file := filepath.Join(dir, "pass"), filepath.Join(dir, "db.volume")
	if err := os.WriteFile(filepath.Join(volume("db").Status.Path, "noise"), noise, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(pass, []byte("correct horse battery\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	ended := make(chan string, 1)
	go func() {
		r := m.Try("volume", "backup", "db", "-o", file, "--passphrase-file", pass)
		errs, err := r.Stderr, r.Err
		if err != nil {
			errs += err.Error()
		}
		ended <- errs
	}()
	c.Await("a part has come", func() bool {
		info, err := os.Stat(filepath.Join(dir, ".db.volume.unfinished"))
		return err == nil && info.Size() > 1<<20 || len(ended) > 0
	})
	a.KillWarren()
	a.Start("run")
	if said := <-ended; !strings.Contains(said, "keep the passphrase elsewhere") {
		t.Fatalf("backup: %s", said)
	}
	m.AwaitCtl("image", "list", "--node", "a")
	there := strings.TrimSpace(m.Ctl("volume", "backup", "db", "--to-node", "m", "--passphrase-file", pass))
	if !strings.HasPrefix(there, "m:"+m.DataDir) {
		t.Errorf("it is in %s", there)
	}
	for name, from := range map[string]string{"one": file, "two": there} {
		m.Ctl("volume", "restore", name, "--from", from, "--node", "m", "--passphrase-file", pass)
		rows, _ := filepath.Glob(filepath.Join(m.DataDir, "volumes", name+"-*", "data", "rows"))
		if v := volume(name); v.Status.Node != "m" || v.Spec.Node != "" || v.Spec.Adopt != "" || len(rows) != 1 {
			t.Errorf("%s: %+v, %v", name, v, rows)
		}
	}

	m.Apply("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: vault}\nspec: {stringData: {pass: correct horse battery}}\n---\n" +
		"apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: db}\nspec: {node: a, backup: {every: 1s, keep: 1, node: m, passphrase: {secret: vault, key: pass}}}\n")
	var first string
	c.Await("a scheduled backup", func() bool { first = volume("db").Status.Backup.File; return first != "" })
	c.Await("another backup, and the older one has gone", func() bool {
		_, err := os.Stat(first)
		return volume("db").Status.Backup.File != first && os.IsNotExist(err)
	})
	if _, err := os.Stat(strings.TrimPrefix(there, "m:")); err != nil {
		t.Errorf("the backup that was made by hand: %v", err)
	}

	// As after a recovery, there is a newer file than the status of the volume names.
	if err := a.Kill(); err != nil {
		t.Fatal(err)
	}
	m.AwaitNodes(v1.NodeDown, "a")
	m.Ctl("node", "rm", "a", "--yes-lose-volumes")
	newer := first[:strings.LastIndex(first, "-")] + time.Now().UTC().Format("-20060102T150405Z.volume")
	if err := os.Rename(strings.TrimPrefix(there, "m:"), newer); err != nil {
		t.Fatal(err)
	}
	m.Ctl("volume", "backup", "one", "--to-node", "m", "--passphrase-file", pass) // or the node would look in a minute
	command := "volume restore db --from m:" + newer + " --node m"
	m.AwaitOutput(regexp.QuoteMeta("warrenctl "+command+"\n"), "why", "volume/db")
	m.Ctl(append(strings.Fields(command), "--passphrase-file", pass)...)
}
