//go:build e2e

package cluster

import (
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host/volumes"
)

// awaitStandby waits until a node has a current copy of the volume db, and its images.
func awaitStandby(m *harness.Node, node string) {
	m.T.Helper()
	m.Await(node+" is the standby", func() bool {
		s := m.VolumeStatus("db").Standby
		return s.Node == node && s.OnTime() && len(s.Images) > 0 && len(s.MissingImages) == 0
	})
}

// removeKeptCopy deletes what the removed standby of the volume db has kept.
func removeKeptCopy(m *harness.Node) {
	m.T.Helper()
	kept := ""
	m.Await("the copy is kept", func() bool {
		kept = regexp.MustCompile(`(?m)^db-\d+`).FindString(m.Ctl("volume", "kept"))
		return kept != ""
	})
	m.Ctl("volume", "rm", "--kept", kept)
}

// awaitRowCount waits until the task on the machine has a number of rows.
func awaitRowCount(m *harness.Node, want string) {
	m.T.Helper()
	m.Await("the task on "+m.Name+" has "+want+" rows", func() bool {
		x := onlyTask(m)
		return x.Status.Ready && requestRows(m, http.MethodGet, x.Status.Address) == want
	})
}

// startWithStandby runs a database on the worker a. Only that has its image, and no registry does.
func startWithStandby(t *testing.T, every string) (m, a, b *harness.Node) {
	t.Helper()
	c := harness.New(t)
	m, a, b = c.Add("m"), c.Add("a"), c.Add("b")
	m.StartCluster(a, b)
	a.AwaitCtl("image", "import", artifacts.HelloTar)
	spec := fmt.Sprintf("spec: {node: a, standby: {every: %s, node: b}}\n---", every)
	m.Apply(strings.Replace(rows, "---", spec, 1), "--wait")
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("status of the volume: %+v", m.VolumeStatus("db"))
		}
	})
	awaitStandby(m, "b")
	c.Await("b has the image", func() bool { return strings.Contains(b.Ctl("image", "list"), "warren.io/hello") })
	awaitRowCount(a, "0")
	return m, a, b
}

// TestStandbyTakesOver switches over by a drain and by promote, and then promotes without the node. The interval is so
// long that each of them meets a row which the standby lacks.
func TestStandbyTakesOver(t *testing.T) {
	t.Parallel()
	m, a, b := startWithStandby(t, "1h")
	if out := m.Ctl("get", "volumes"); !strings.Contains(out, "b (<") {
		t.Errorf("get volumes lacks the age of the copy:\n%s", out)
	}
	if out := m.Get("/metrics").Body; !regexp.MustCompile(`standby_age_seconds{volume="db"} \d`).MatchString(out) {
		t.Error("the metrics lack the age of the copy")
	}
	if errs := b.Warren("reset").Stderr; !strings.Contains(errs, "--yes-lose-volumes") {
		t.Errorf("warren reset on the standby does not warn of its copy: %s", errs)
	}

	requestRows(a, http.MethodPost, onlyTask(a).Status.Address)
	m.Ctl("node", "drain", "a")
	if at := m.VolumeStatus("db").Node; at != "b" {
		t.Errorf("after the drain the volume is on %q, want b", at)
	}
	awaitRowCount(b, "1")
	m.Ctl("node", "uncordon", "a")
	awaitStandby(m, "a")

	requestRows(b, http.MethodPost, onlyTask(b).Status.Address)
	m.Ctl("volume", "promote", "db")
	awaitRowCount(a, "2")
	awaitStandby(m, "b")

	requestRows(a, http.MethodPost, onlyTask(a).Status.Address)
	a.CutPower()
	m.AwaitOutput("try: warrenctl volume promote db", "why", "service/db")
	r := m.Try("volume", "promote", "db", "--yes")
	if !r.OK() || !strings.Contains(r.Stderr, "without what was written after") {
		t.Fatalf("promote: %v, want it to report the loss:\n%s", r.Err, r.Stderr)
	}
	awaitRowCount(b, "2")

	a.Start("run")
	awaitStandby(m, "a")
	kept := ""
	m.Await("a keeps its data", func() bool {
		kept = regexp.MustCompile(`db-diverged-\d+`).FindString(m.Ctl("volume", "kept"))
		return kept != ""
	})
	m.Apply(strings.NewReplacer("db", "old", "---", "spec: {node: a, adopt: "+kept+"}\n---").Replace(rows), "--wait")
	awaitRowCount(a, "3")

	m.Apply(rows)
	removeKeptCopy(m)
	m.Await("a has deleted its copy", func() bool {
		return !slices.ContainsFunc(volumes.Roots(a.DataDir), func(root string) bool {
			copies, err := filepath.Glob(filepath.Join(root, "*db-*"))
			return err != nil || len(copies) > 0
		})
	})
	awaitRowCount(b, "2")
}

// TestIdleStandby waits for over a minute without a commit or a changed file, which includes the images of the pools
// and their upkeep. Then the volume's node is removed, and the standby has the row that was written before.
func TestIdleStandby(t *testing.T) {
	t.Parallel()
	m, a, b := startWithStandby(t, "10s")
	requestRows(a, http.MethodPost, onlyTask(a).Status.Address)
	// XFS closes its log in a few steps, half a minute apart. Writes that never end use up these attempts.
	const attempts, quiet = 20, 65 * time.Second
	changes := func() string { return fmt.Sprint(m.Revision(), lastVolumeChange(a), lastVolumeChange(b)) }
	for n, last := 0, ""; changes() != last; n++ {
		if n == attempts {
			t.Fatalf("the idle cluster still writes: %s", changes())
		}
		last = changes()
		t.Logf("revision and last changes: %s", last)
		since := time.Now()
		m.Await("something is written, or nothing for long enough", func() bool {
			waited := time.Since(since)
			return waited > quiet || waited > 10*time.Second && changes() != last // a burst takes one attempt
		})
	}
	awaitStandby(m, "b")

	a.CutPower()
	m.AwaitNodes(v1.NodeDown, "a")
	m.Ctl("node", "rm", "a", "--yes-lose-volumes")
	m.Ctl("volume", "promote", "db", "--yes")
	awaitRowCount(b, "1")
}

// lastVolumeChange names the file among the machine's volumes that was changed last, and when.
func lastVolumeChange(m *harness.Node) string {
	name, newest := "", int64(0)
	_ = filepath.Walk(filepath.Join(m.DataDir, "volumes"), func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Sys().(*syscall.Stat_t).Ctim.Nano() > newest {
			name, newest = path, info.Sys().(*syscall.Stat_t).Ctim.Nano()
		}
		return nil // a file that has vanished shows in the time of its directory
	})
	return fmt.Sprintf(" %s at %d", name, newest)
}

// TestVolumeIsMadeAgainAfterFailover deletes a volume while its former node is away, which then keeps the lost row.
func TestVolumeIsMadeAgainAfterFailover(t *testing.T) {
	t.Parallel()
	m, a, b := startWithStandby(t, "1h")
	requestRows(a, http.MethodPost, onlyTask(a).Status.Address)
	a.CutPower()
	m.AwaitNodes(v1.NodeDown, "a")
	m.Ctl("volume", "promote", "db", "--yes")
	awaitRowCount(b, "0")
	for range 2 {
		requestRows(b, http.MethodPost, onlyTask(b).Status.Address)
	}

	m.Ctl("delete", "service/db")
	m.Ctl("delete", "volume/db", "--wait")
	b.ImportImage(m) // it has only the digest, and a new service asks for the tag
	m.Apply(rows, "--wait")
	awaitRowCount(b, "2")

	a.Start("run")
	kept := ""
	m.Await("a reports its data", func() bool {
		kept = regexp.MustCompile(`(?m)^db-\d+`).FindString(m.Ctl("volume", "kept"))
		return kept != ""
	})
	m.Ctl("volume", "adopt", "old", kept)
	m.Apply(strings.ReplaceAll(rows, "db", "old"), "--wait")
	awaitRowCount(a, "1")
}
