//go:build e2e

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
)

// TestAudit checks that the audit log survives kill -9 and never contains values of variables, and that a directory in its place blocks no
// change but is counted.
func TestAudit(t *testing.T) {
	w := startNode(t)
	w.Apply(service("web", image+"env: {PASSWORD: hunter2}"), "--wait")
	w.Apply(service("web", image+"env: {PASSWORD: hunter3}\nreplicas: 2"), "--wait")
	w.Ctl("node", "cordon", "n1")
	path := filepath.Join(w.DataDir, "audit", "audit.log")
	read := func() string {
		data, _ := os.ReadFile(path)
		return string(data)
	}
	w.Await("all is in the log", func() bool { return strings.Count(read(), `"verb":"changed"`) == 2 })
	if text := read(); strings.Contains(text, "hunter") || !strings.Contains(text, `"fields":["spec.env[PASSWORD]`) || !strings.Contains(text, `"author":"user root"`) {
		t.Errorf("the log is\n%s", text)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the log: %v %v", info, err)
	}
	w.KillWarren()
	kept := read()
	if err := os.Rename(path, path+".away"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(path, 0o700); err != nil { // the log cannot be written now
		t.Fatal(err)
	}
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("delete", "service/web")
	w.Await("the loss is counted", func() bool { return strings.Contains(w.Get("/metrics").Body, "\nwarren_audit_lost_total 1\n") })
	w.AwaitLog("cannot write the audit log")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".away", path); err != nil {
		t.Fatal(err)
	}
	w.Ctl("node", "uncordon", "n1")
	w.Await("the log goes on", func() bool {
		added, isKept := strings.CutPrefix(read(), kept)
		return isKept && strings.Count(added, "\n") == 1
	})
	out := w.Ctl("audit", "--for", "node/n1")
	contains(t, "audit", out, "user root changed node/n1: spec.unschedulable (revision ")
	if strings.Count(out, " changed ") != 2 {
		t.Errorf("audit of the node: %s", out)
	}
	if out := w.Ctl("audit", "--tail", "1"); strings.Count(out, "\n") != 1 || !strings.Contains(out, "node/n1") {
		t.Errorf("the last of the audit: %s", out)
	}
}

// TestAuditOfCommands covers what changes no object.
func TestAuditOfCommands(t *testing.T) {
	w := startNode(t)
	w.Env = append(w.Env, "WARREN_PASSPHRASE=hunter2 and some more words")
	w.Apply("{apiVersion: warren.io/v1, kind: Volume, metadata: {name: db}, spec: {}}")
	w.Apply(service("web", image+"mounts: [{path: /data, volume: db}]"), "--wait")
	dir := t.TempDir()
	w.Try("exec", "service/web", "--", "/hello", "-hunter2")
	w.Ctl("cp", "service/web:/etc/hosts", dir+"/hosts")
	w.Ctl("cp", dir+"/hosts", "service/web:/data/hosts")
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Ctl("image", "tag", "warren.io/hello:1", "warren.io/hello:2")
	w.Ctl("volume", "snapshot", "db", "monday")
	w.Ctl("volume", "backup", "db", "-o", dir+"/db")
	w.Ctl("backup", "create", "-o", dir+"/state")
	w.Ctl("volume", "restore", "db", "monday")
	w.Ctl("volume", "rm", "db@monday")
	w.Ctl("create", "secret", "db", "--from-literal", "password=hunter2")
	w.Ctl("cluster", "unlock-key", "--rotate")
	w.Try("delete", "volume/db", "--yes")
	w.Await("the refusal is recorded", func() bool {
		return strings.Contains(w.Ctl("audit"), "user root was refused Warren.Commit on volume/db")
	})
	out := w.Ctl("audit")
	contains(t, "audit", out, "user root asked to exec in task/web-1-1: /hello (revision ",
		"copy from task/web-1-1: /etc/hosts", "copy to task/web-1-1: /data/hosts", "imported image/warren.io/hello:1: sha256:",
		"take a snapshot of volume/db: monday", "restore a snapshot of volume/db: monday",
		"delete a snapshot of volume/db: monday", "back up volume/db", "back up the cluster on node/n1")
	contains(t, "audit", w.Ctl("audit", "--for", "image/warren.io/hello:2"), "asked to tag")
	if strings.Contains(out, "hunter2") || strings.Contains(out, "failed to") || strings.Contains(out, "outcome unknown") {
		t.Errorf("the audit log has a password or a failure:\n%s", out)
	}
}
