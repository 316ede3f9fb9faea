//go:build e2e

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestJournalDiskFull checks that a worker whose disk is full reports that it cannot save its tasks, runs them, and saves them once there
// is space.
func TestJournalDiskFull(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, a := c.Add("m"), c.Add("a")
	m.StartCluster()
	journal := filepath.Join(a.DataDir, "journal")
	if err := errors.Join(os.MkdirAll(journal, 0o700), syscall.Mount("tmpfs", journal, "tmpfs", 0, "size=1M")); err != nil {
		t.Fatal(err)
	}
	a.Join(m)
	m.AwaitNodes(v1.NodeReady, "a")
	m.ImportImage(m)
	a.ImportImage(m)
	full := func(status meta.ConditionStatus) {
		t.Helper()
		c.Await("the node says of its disk: "+string(status), func() bool {
			for _, n := range harness.Items[v1.Node](m, "nodes") {
				if n.Metadata.Name == "a" {
					return n.Status.Conditions.Find(v1.ConditionDiskFull).Status == status
				}
			}
			return false
		})
	}
	ballast := filepath.Join(journal, "ballast")
	if err := os.WriteFile(ballast, make([]byte, 2<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	const service = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: web}, spec: {image: "warren.io/hello:1", placement: {constraints: [node.name == a]}, env: {LONG: "`
	m.Apply(service + strings.Repeat("x", 20<<10) + `"}}}`)
	full(meta.True)
	if out := m.Try("why", "node/a").Out; !strings.Contains(out, "no room is left for the journal") {
		t.Errorf("why: %s", out)
	}
	c.Await("the task runs all the same", func() bool {
		all := harness.Items[v1.Task](m, "tasks")
		return len(all) == 1 && all[0].Status.Ready
	})
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	full(meta.False)
	if !strings.Contains(string(cacheFile(a)), "LONG") {
		t.Error("what the node runs is not in its journal")
	}
}
