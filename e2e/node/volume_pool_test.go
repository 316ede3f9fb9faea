//go:build e2e

package node

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
)

// poolNode is a node on ext4 with a database on the volume db.
type poolNode struct {
	*harness.Node
	disk *testbed.Disk
	rows int64 // the last one that was acknowledged
}

func startPoolNode(t *testing.T, flags ...string) *poolNode {
	w := &poolNode{Node: harness.New(t).Add("a")}
	var err error
	w.disk, err = w.AddDisk()
	harness.Must(w.T, err)
	w.StartAlone(flags...)
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply("{apiVersion: warren.io/v1, kind: Volume, metadata: {name: db}, spec: {size: 100Mi}}")
	w.Apply(service("db", keepsRows), "--wait")
	w.continuesRows()
	return w
}

func (w *poolNode) image() string { return filepath.Join(w.DataDir, "volume-pool", "volumes.img") }

func (w *poolNode) warren(args ...string) harness.Result {
	return w.Warren(append(args, dirFlags(w.Node)...)...)
}

func (w *poolNode) reboot() {
	w.CutPower()
	harness.Must(w.T, w.disk.Mount())
}

func (w *poolNode) restart(flags ...string) {
	w.KillWarren()
	w.StartAlone(flags...)
	w.AwaitReady()
}

// continuesRows checks that the database still has its rows, and takes more.
func (w *poolNode) continuesRows() {
	w.T.Helper()
	var text []byte
	w.Await("the database adds a row", func() bool {
		for _, task := range w.CurrentTasks("db") {
			if r, err := w.Browser().Post("http://"+task.Status.Address+":8080/rows", "text/plain", nil); err == nil {
				defer r.Body.Close()
				text, err = io.ReadAll(r.Body)
				return err == nil
			}
		}
		return false
	})
	row, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil || row <= w.rows {
		w.T.Fatalf("the next row is %q, want more than %d", text, w.rows)
	}
	w.rows = row
}

func (w *poolNode) volumesDisk() (disk unix.Statfs_t) {
	harness.Must(w.T, unix.Statfs(filepath.Join(w.DataDir, "volumes"), &disk))
	return disk
}

// TestVolumePool moves a volume into a pool, uses and grows that, and moves the volume back.
func TestVolumePool(t *testing.T) {
	t.Parallel()
	w := startPoolNode(t)
	data := harness.First[v1.Volume](w.Node, "volumes").Status.Path
	harness.Must(w.T, os.Symlink("rows", filepath.Join(data, "link"))) // it can get a quota project only when it is created
	w.Ctl("volume", "snapshot", "db", "plain")

	w.restart("--volume-pool", "512Mi")
	_, warning := w.Check("volume-pool")
	contains(t, "readyz", warning, "tasks are using volumes", "warren stop --tasks")
	w.Await("an event", func() bool { return strings.Contains(w.Ctl("get", "events"), "tasks are using volumes") })
	contains(t, "check", w.warren("check", "--volume-pool", "5Gi").Out, "choose a smaller size")
	w.continuesRows()

	w.reboot()
	w.restart("--volume-pool", "512Mi")
	w.continuesRows()
	contains(t, "snapshots", w.Ctl("volume", "snapshots", "db"), "plain")
	if _, err := os.Stat("/proc/fs/xfs/xqm"); err == nil { // hack/vm/test-quota has a kernel with XFS_QUOTA
		w.Await("the size is enforced", func() bool { return harness.First[v1.Volume](w.Node, "volumes").Status.Enforced })
		if r := w.Run("", "fallocate", "--length", "101M", filepath.Join(data, "large")); r.Code == 0 {
			t.Error("a file can be larger than its volume")
		}
	}
	write(t, filepath.Join(data, "large"), strings.Repeat("x", 32<<20))
	before := w.volumesDisk()
	w.Ctl("volume", "snapshot", "db", "shared")
	if took := (int64(before.Bfree) - int64(w.volumesDisk().Bfree)) * before.Bsize; took > 8<<20 {
		t.Errorf("a snapshot of 32 MiB took %d bytes", took)
	}

	task := w.AwaitTask("db", "runs", ready)
	w.restart("--volume-pool", "768Mi")
	w.Await("the pool has grown", func() bool { return w.volumesDisk().Blocks > before.Blocks })
	w.restart("--volume-pool", "512Mi")
	_, warning = w.Check("volume-pool")
	contains(t, "readyz", warning, "768Mi", "cannot shrink")
	w.restart("--volume-pool", "off")
	_, warning = w.Check("volume-pool")
	contains(t, "readyz", warning, "tasks are using volumes")
	checkAlive(w.Node, task)
	if devices := w.Run("", "losetup", "-j", w.image()).Out; strings.Count(devices, "\n") != 1 {
		t.Errorf("loop devices = %q, want one", devices)
	}

	w.reboot()
	w.restart()
	w.continuesRows()
	contains(t, "check", w.warren("check").Out, "pool of 768Mi")

	w.Warren("stop", "--tasks").Must()
	w.restart("--volume-pool", "off")
	w.continuesRows()
	if _, err := os.Stat(w.image()); err == nil || w.volumesDisk().Type != unix.EXT4_SUPER_MAGIC {
		t.Error("the pool is still there")
	}
	contains(t, "snapshots", w.Ctl("volume", "snapshots", "db"), "plain", "shared")
}

// TestVolumePoolMissing starts a node whose pool cannot be mounted, brings the pool back, and resets the node.
func TestVolumePoolMissing(t *testing.T) {
	t.Parallel()
	w := startPoolNode(t, "--volume-pool", "512Mi")
	w.Warren("stop", "--all").Must()
	if r := w.Warren("reset", "--yes"); r.OK() || !strings.Contains(r.Text(), w.image()) {
		t.Fatalf("reset does not protect the unmounted pool: %v", r)
	}

	harness.Must(w.T, os.Rename(w.image(), w.image()+".away"))
	w.StartAlone("--volume-pool", "512Mi")
	for _, object := range []string{"volume/db", "service/db", "node/n1"} {
		w.AwaitOutput("cannot be mounted", "why", object)
		if out := w.Try("why", object).Out; strings.Contains(out, "volume reset") || strings.Contains(out, "moving") {
			t.Errorf("why %s misleads:\n%s", object, out)
		}
	}
	w.Apply(service("web", image), "--wait")
	contains(t, "check", w.warren("check").Out, "volumes.img is missing")

	harness.Must(w.T, os.Rename(w.image()+".away", w.image()))
	w.AwaitReady()
	w.continuesRows()

	w.Terminate()
	if r := w.warren("reset", "--yes", "--yes-lose-volumes"); r.Code != 0 {
		t.Fatalf("reset: %+v", r)
	}
	if left, err := os.ReadDir(w.DataDir); len(left) > 0 || err != nil {
		t.Errorf("reset left %v (%v)", left, err)
	}
	w.Await("the space of the pool is free", func() bool {
		var disk unix.Statfs_t
		return unix.Statfs(w.DataDir, &disk) == nil && int64(disk.Blocks-disk.Bfree)*disk.Bsize < 512<<20
	})
}

// TestJoinWithVolumePool checks that a join alone creates the pool, since the later run may lack the flag.
func TestJoinWithVolumePool(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, worker := c.Add("m"), c.Add("w")
	m.StartCluster()
	_, err := worker.AddDisk()
	token := strings.TrimSpace(m.Ctl("token", "create", "--role", "worker"))
	join := worker.Warren("join", m.APIAddress(), "--token", token, "--node-name", "w", "--no-run", "--volume-pool", "1Gi")
	var disk unix.Statfs_t
	err = errors.Join(err, join.Err, unix.Statfs(filepath.Join(worker.DataDir, "volumes"), &disk))
	if err != nil || disk.Type != unix.XFS_SUPER_MAGIC {
		t.Fatalf("the volumes are on file system %#x (%v), want XFS", disk.Type, err)
	}
	worker.Start("run")
	m.AwaitNodes(v1.NodeReady, "w")
}
