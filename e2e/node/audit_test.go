//go:build e2e

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/testbed"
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
	w.Await("all is in the log", func() bool { return strings.Count(read(), "\n") == 3 })
	if text := read(); strings.Contains(text, "hunter") || !strings.Contains(text, `"fields":["spec.env[PASSWORD]`) || !strings.Contains(text, `"author":"user root"`) {
		t.Errorf("the log is\n%s", text)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the log: %v %v", info, err)
	}
	if err := w.Kill(testbed.Warren); err != nil {
		t.Fatal(err)
	}
	<-w.Exited
	kept := read()
	if err := os.Rename(path, path+".away"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(path, 0o700); err != nil { // the log cannot be written now
		t.Fatal(err)
	}
	w.start()
	w.ready()
	w.Ctl("delete", "service/web")
	w.Await("the loss is counted", func() bool { return strings.Contains(w.api("/metrics").body, "\nwarren_audit_lost_total 1\n") })
	w.awaitLog("cannot write the audit log")
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".away", path); err != nil {
		t.Fatal(err)
	}
	w.Ctl("node", "uncordon", "n1")
	w.Await("the log goes on", func() bool { return strings.Count(read(), "\n") == 4 && strings.HasPrefix(read(), kept) })
	out := w.Ctl("audit", "--for", "node/n1")
	contains(t, "audit", out, "user root changed node/n1: spec.unschedulable (revision ")
	if strings.Count(out, "\n") != 2 {
		t.Errorf("audit of the node: %s", out)
	}
	if out := w.Ctl("audit", "--tail", "1"); strings.Count(out, "\n") != 1 || !strings.Contains(out, "node/n1") {
		t.Errorf("the last of the audit: %s", out)
	}
}
