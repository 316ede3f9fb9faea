//go:build e2e

package crash

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/testbed"
)

// TestFirstBoot kills fresh nodes during their first start, each a little later than the one before.
func TestFirstBoot(t *testing.T) {
	for after := time.Duration(0); after < 120*time.Millisecond; after += 25 * time.Millisecond {
		n := bareNode(t)
		for range 2 {
			n.StartAlone()
			time.Sleep(after)
			n.KillWarren()
		}
		n.StartAlone()
		w := &nodeLife{node: n, model: model{now: services{}}}
		w.model.begin()
		n.ready()
		if w.settle(t, nil); t.Failed() {
			t.Fatalf("killed after %s", after)
		}
		n.KillWarren()
	}
}

// TestImport cuts the power during an import. The image is present or not, nothing else is, and the next import works.
func TestImport(t *testing.T) {
	for after := time.Millisecond; after < 150*time.Millisecond; after = after*3 + time.Millisecond {
		n := bareNode(t)
		n.StartAlone()
		n.ready()
		done := make(chan error, 1)
		go func() { done <- n.importImage(t.Context()) }()
		time.Sleep(after)
		n.CutPower()
		acknowledged := <-done == nil
		n.StartAlone()
		w := &nodeLife{node: n, model: model{now: services{}}}
		if w.settle(t, nil); t.Failed() {
			t.Fatalf("cut after %s", after)
		}
		images, err := n.store.Host.ListImages(t.Context())
		if err != nil || acknowledged && len(images) == 0 {
			t.Fatalf("cut after %s, acknowledged %t: images %v, %v", after, acknowledged, images, err)
		}
		w.runOne(t)
		n.KillWarren()
		t.Logf("cut after %s: acknowledged %t, %d images", after, acknowledged, len(images))
	}
}

// runOne imports the image and checks that it runs.
func (w *nodeLife) runOne(t *testing.T) {
	t.Helper()
	if err := w.node.importImage(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.model.begin()
	r := &round{changes: []change{{"web": {replicas: 1}}}}
	if err := w.write(r, make(chan int, 1)); err != nil {
		t.Fatal(err)
	}
	if w.settle(t, nil); t.Failed() {
		t.FailNow()
	}
}

// TestTwice starts a second warren in the directories of the first, which does not notice.
func TestTwice(t *testing.T) {
	n := newNode(t)
	w := &nodeLife{node: n, model: model{now: services{}}}
	w.runOne(t)
	other := t.TempDir()
	for what, dirs := range map[string][2]string{
		"data directory": {n.DataDir, filepath.Join(other, "r")},
		"run directory":  {filepath.Join(other, "d"), n.RunDir},
		"both":           {n.DataDir, n.RunDir},
	} {
		out, err := n.Program(n.Binary("warren"), "run", "--data-dir", dirs[0], "--run-dir", dirs[1]).CombinedOutput()
		lines := strings.Split(strings.TrimSpace(string(out)), "\n")
		if last := lines[len(lines)-1]; err == nil || !strings.Contains(last, "another warren") {
			t.Errorf("second warren on the same %s: %v: %s", what, err, out)
		}
	}
	w.model.begin()
	w.settle(t, nil) // compares with before
	if all, err := n.Processes(); err == nil {
		warrens := 0
		for _, p := range all {
			if p.Kind == testbed.Warren {
				warrens++
			}
		}
		if warrens != 1 {
			t.Errorf("%d warrens run", warrens)
		}
	}
}
