//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// TestDamagedStore checks that a single manager with a broken store says once how to continue, waits for that, and that the advice works.
func TestDamagedStore(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m := c.machine("m")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	m.Ctl("label", "node/m", "since=before")
	dir := t.TempDir()
	file, phrase := filepath.Join(dir, "backup"), filepath.Join(dir, "passphrase")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", phrase)
	if out, err := m.Warren("stop").CombinedOutput(); err != nil { // the last second is only in the log, which gets damaged
		t.Fatalf("stop: %v %s", err, out)
	}
	m.Start("run")
	m.AwaitNodes(v1.NodeReady, "m")
	for _, e := range []struct {
		what, file string
		do         func([]byte) []byte
		says       string
		recover    []string
	}{
		{"first page of the log zeroed", "wal/*.wal", damages[2].do, "recover --alone, which salvages what can be read", []string{"--alone"}},
		{"log emptied", "wal/*.wal", damages[0].do, "recover --alone, which salvages what can be read", []string{"--alone"}},
		{"database emptied", "snap/db", damages[0].do, "try: warren stop, and warren recover --from BACKUP --force",
			[]string{"--from", file, "--passphrase-file", phrase, "--force"}},
	} {
		found, err := filepath.Glob(filepath.Join(m.DataDir, "etcd/member", e.file))
		if err != nil || len(found) == 0 {
			t.Fatal(found, err)
		}
		store, err := filepath.Rel(m.DataDir, found[0])
		if err != nil {
			t.Fatal(err)
		}
		m.damage(e.do, store)
		c.Await(e.what+": people are told what to do", func() bool {
			_, errs, err := m.Try("get", "nodes")
			return err != nil && strings.Contains(errs, e.says)
		})
		if out, err := m.Warren("recover", "--alone").CombinedOutput(); err == nil || !strings.Contains(string(out), "warren stop") {
			t.Errorf("%s: a node that runs is recovered: %v %s", e.what, err, out)
		}
		for _, args := range [][]string{{"stop"}, append([]string{"recover"}, e.recover...)} {
			if out, err := m.Warren(args...).CombinedOutput(); err != nil {
				t.Fatalf("%s: %s: %v %s", e.what, args, err, out)
			}
		}
		if times := strings.Count(m.Log(), "level=ERROR"); times != 1 {
			t.Errorf("%s: it was told %d times:\n%s", e.what, times, m.Log())
		}
		m.Start("run")
		m.AwaitNodes(v1.NodeReady, "m")
		if out := m.Ctl("get", "node/m", "-o", "jsonpath={.metadata.labels.since}"); !strings.Contains(out, "before") {
			t.Errorf("%s: the node has lost its label: %q", e.what, out)
		}
	}
}
