//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestDamagedStore checks that a single manager with a broken store says once how to continue, waits for that, and that the advice works.
func TestDamagedStore(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.StartCluster()
	m.Ctl("label", "node/m", "since=before")
	dir := t.TempDir()
	file, phrase := filepath.Join(dir, "backup"), filepath.Join(dir, "passphrase")
	if err := os.WriteFile(phrase, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", phrase)
	if r := m.Warren("stop"); !r.OK() { // the last second is only in the log, which gets damaged
		t.Fatalf("stop: %v", r)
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
		damageFiles(m, e.do, store)
		c.Await(e.what+": people are told what to do", func() bool {
			r := m.Try("get", "nodes")
			return !r.OK() && strings.Contains(r.Stderr, e.says)
		})
		if r := m.Warren("recover", "--alone"); r.OK() || !strings.Contains(r.Text(), "warren stop") {
			t.Errorf("%s: a node that runs is recovered: %v", e.what, r)
		}
		for _, args := range [][]string{{"stop"}, append([]string{"recover"}, e.recover...)} {
			m.Warren(args...).Must()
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
