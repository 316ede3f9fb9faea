//go:build e2e

package node

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// fullNode is a single manager on an ext4 of its own. It runs the service web, which writes a file when it starts.
type fullNode struct {
	*harness.Node
	disk  *testbed.Disk
	tools string // has the program inside, and is /tools in tasks
}

func startFullNode(t *testing.T) *fullNode {
	t.Helper()
	w := &fullNode{Node: harness.New(t).Add("a"), tools: filepath.Dir(insideProgram(t))}
	var err error
	if w.disk, err = w.AddDisk(); err != nil {
		t.Fatal(err)
	}
	w.startAgain()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Apply(w.inside("web", "daemon", "") + "  readiness: {tcp: {port: 8080}, interval: 200ms}\n")
	w.Await("there is a reserve", func() bool { return reserveSize(w.Node) >= 56<<20 })
	return w
}

func (w *fullNode) startAgain() { w.StartAlone("--allow-host-path", w.tools) }

// inside returns a service that runs that program, with a volume at /data unless its name is empty.
func (w *fullNode) inside(name, args, volume string) string {
	mounts := "{path: /tools, hostPath: " + w.tools + ", readOnly: true}"
	if volume != "" {
		w.Ctl("create", "volume", volume)
		mounts += ", {path: /data, volume: " + volume + "}"
	}
	return service(name, image+"user: \"0\"\nrestart: {delay: 100ms}\ncommand: [/tools/inside, "+args+"]\nmounts: ["+mounts+"]")
}

// addLeftovers adds what an operator may remove: the volume old with the snapshot one, and an image.
func (w *fullNode) addLeftovers() {
	w.Apply(withVolume("old", ""))
	w.AwaitTask("old", "runs", ready)
	w.Ctl("volume", "snapshot", "old", "one")
	w.Ctl("patch", "service/old", "-p", `{"spec": {"replicas": 0}}`)
	w.Ctl("image", "import", writeImage(w.T, "warren.io/other:1", "other"))
}

func (w *fullNode) free() (bytes, inodes int64) {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(w.DataDir, &disk); err != nil {
		w.T.Fatal(err)
	}
	return int64(disk.Bavail) * disk.Bsize, int64(disk.Ffree)
}

func (w *fullNode) awaitFull() {
	w.T.Helper()
	w.Await("the disk is full", func() bool {
		bytes, inodes := w.free()
		return bytes < 64<<10 || inodes == 0
	})
}

// operate finds the fault, and removes the leftovers and the file /data/junk of a service.
func (w *fullNode) operate(service string) {
	w.T.Helper()
	w.Await("the node reports its disk", func() bool { return v1.DiskFaultOf(new(harness.First[v1.Node](w.Node, "nodes"))).Reason != "" })
	w.Await("there is an event", func() bool {
		return len(w.Events("node/n1", v1.ConditionDiskFull))+len(w.Events("node/n1", v1.ConditionDiskFault)) > 0
	})
	awaitWhy(w.Node, "node/n1", w.DataDir)
	contains(w.T, "logs", w.Ctl("logs", "service/"+service), "recording")
	w.Ctl("exec", "service/"+service, "--", "/tools/inside", "remove", "/data/junk")
	w.Ctl("volume", "rm", "old@one")
	w.Ctl("delete", "service/old", "volume/old", "--wait", "--timeout", "1m")
	w.Ctl("volume", "rm", "--kept", strings.TrimSpace(w.Ctl("volume", "kept", "-o", "name")))
	w.Ctl("image", "rm", "warren.io/other:1")
}

// awaitService waits until the store takes a change, and the services have processes other than in before.
func (w *fullNode) awaitService(round string, before ...v1.Task) {
	w.T.Helper()
	w.AwaitCtl("get", "services")
	w.Ctl("patch", "service/web", "-p", `{"metadata": {"labels": {"round": "`+round+`"}}}`)
	for _, old := range before {
		w.AwaitTask(old.Spec.Service, "runs after "+round, func(t v1.Task) bool { return ready(t) && t.Status.PID != old.Status.PID })
	}
	w.awaitFull()
}

// restart stops warren and starts it again, once gently and once not.
func (w *fullNode) restart() {
	w.T.Helper()
	w.Terminate()
	w.startAgain()
	w.awaitService("a-restart")
	w.KillWarren()
	w.startAgain()
	w.awaitService("a-kill")
}

func (w *fullNode) reboot() {
	w.T.Helper()
	if err := w.disk.Repair(); err != nil {
		w.T.Fatal(err)
	}
	w.AwaitExit()
	w.startAgain()
}

func (w *fullNode) stopRecorder() {
	w.T.Helper()
	w.Ctl("scale", "service/rec", "--replicas", "0")
	w.Await("the recorder is gone", func() bool { return len(w.Tasks("rec")) == 0 })
}

// removeFrom deletes the files of the volume rec that match a pattern, as the manual says.
func (w *fullNode) removeFrom(pattern string) {
	w.T.Helper()
	w.stopRecorder()
	w.Ctl("run", "--rm", "--timeout", "1m", "-u", "0", "-v", "rec:/data", "-v", w.tools+":/tools:ro", "--entrypoint", "/tools/inside",
		"warren.io/hello:1", "remove", "/data/"+pattern)
}

// outranksAll leaves a service without victims.
const outranksAll = "  priority: 1\n"

// TestFullForEver has a recorder without a victim, which is never stopped, take whatever becomes free.
func TestFullForEver(t *testing.T) {
	t.Parallel()
	for _, resource := range []string{"space", "inodes"} {
		t.Run(resource, func(t *testing.T) {
			t.Parallel()
			w := startFullNode(t)
			w.Apply(w.inside("rec", "record, /data, "+resource+", ':9000'", "rec") + outranksAll)
			w.addLeftovers()
			both := func() []v1.Task {
				return []v1.Task{w.AwaitTask("rec", "runs", ready), w.AwaitTask("web", "runs", ready)}
			}
			both()
			w.Ctl("exec", "service/rec", "--", "/tools/inside", "write", "/data/junk")
			w.Ctl("exec", "service/rec", "--", "/tools/inside", "write", "/data/go")
			w.awaitFull()
			w.Await("the offender is named", func() bool {
				all := harness.First[v1.Node](w.Node, "nodes").Status.Shortages
				return slices.ContainsFunc(all, func(s v1.Shortage) bool { return s.Offender == "rec" })
			})
			w.operate("rec")
			w.restart()

			before := both()
			w.reboot()
			w.awaitService("a-power-cut", before...)

			before = both()
			if r := w.Warren("stop", "--tasks"); r.Code != 0 {
				t.Fatalf("warren stop --tasks: %+v", r)
			}
			harness.Must(w.T, w.AwaitExit())
			w.startAgain()
			w.awaitService("a-stop", before...)

			w.removeFrom("*")
			w.Await("the node is ready", func() bool { return w.Get("/readyz").Code == 200 })
			w.Await("the reserve is complete", func() bool { return reserveSize(w.Node) >= 56<<20 })
		})
	}
}

// TestFullByAnotherProgram has a writer that Warren can neither stop nor freeze.
func TestFullByAnotherProgram(t *testing.T) {
	t.Parallel()
	w := startFullNode(t)
	w.Apply(w.inside("rec", "record, /data, space", "rec"))
	w.addLeftovers()
	w.AwaitTask("rec", "runs", ready)
	w.Ctl("exec", "service/rec", "--", "/tools/inside", "write", "/data/junk")
	dir := filepath.Join(w.DataDir, "other")
	write(t, filepath.Join(dir, "go"), "")
	harness.Begin(t, w.Program(filepath.Join(w.tools, "inside"), "record", dir, "space"))
	w.awaitFull()
	w.operate("rec")
	w.restart()
	w.stopRecorder()
}

// TestFullForLong commits two segments of the store's log, and more than its database has allocated.
func TestFullForLong(t *testing.T) {
	t.Parallel()
	w := startFullNode(t)
	w.Apply(w.inside("rec", "record, /data, space, ':9000'", "rec") + outranksAll + service("note", image+"replicas: 0"))
	w.AwaitTask("rec", "runs", ready)
	w.Ctl("exec", "service/rec", "--", "/tools/inside", "write", "/data/go")
	w.awaitFull()
	api, err := client.Dial("unix://"+w.Socket(), client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer api.Close()
	const commits, size = 280, 64 << 10
	key := meta.New[v1.Service]("note").Key()
	for n := range commits {
		w.Await("commit "+strconv.Itoa(n), func() bool { // the store restarts when it needs a new block
			o, err := api.Get(t.Context(), key)
			if err != nil {
				return false
			}
			if last, _ := strconv.Atoi(o.Meta().Annotations["count"]); last < n-1 {
				t.Fatalf("the store has commit %d, but has acknowledged %d", last, n-1)
			}
			o.Meta().Annotations = map[string]string{"count": strconv.Itoa(n), "text": strings.Repeat("x", size)}
			_, err = api.Commit(t.Context(), store.Op{Verb: store.Put, Key: key, Object: o, Guard: store.Any})
			return err == nil
		})
	}
	if left := reserveSize(w.Node); left < 16<<20 { // the store has taken about 35 MiB
		t.Errorf("%d MiB of the reserve are left, so the recorder has got a large part", left>>20)
	}
	w.removeFrom("film")
}

// TestEvictionOptOut starts a task on a node without eviction, and then lets a recorder that has opted out fill the disk.
// Last, the cluster turns eviction off and on.
func TestEvictionOptOut(t *testing.T) {
	t.Parallel()
	w := startFullNode(t)
	w.AwaitTask("web", "runs", ready)
	w.Terminate()
	w.StartAlone("--allow-host-path", w.tools, "--eviction", "off")
	w.AwaitReady()
	w.Apply(w.inside("plain", "daemon", ""))
	pid := w.AwaitTask("plain", "runs", ready).Status.PID
	score := func() string {
		text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/oom_score_adj")
		return strings.TrimSpace(string(text))
	}
	if score() != "0" {
		t.Errorf("oom_score_adj = %q, want 0 as under Docker", score())
	}
	pid = w.AwaitTask("web", "runs", ready).Status.PID
	w.Await("the adopted task is left to the kernel", func() bool { return score() == "0" })
	w.Terminate()
	w.startAgain()
	w.AwaitReady()
	w.Apply(w.inside("rec", "record, /data, space", "rec"))
	pid = w.AwaitTask("rec", "runs", ready).Status.PID
	w.Ctl("patch", "service/rec", "-p", `{"spec": {"eviction": "Never"}}`)
	w.Ctl("exec", "service/rec", "--", "/tools/inside", "write", "/data/go")
	w.Await("the offender is named", func() bool {
		all := harness.First[v1.Node](w.Node, "nodes").Status.Shortages
		return slices.ContainsFunc(all, func(s v1.Shortage) bool { return s.Acute && s.Offender == "rec" })
	})
	if now := w.AwaitTask("rec", "runs", ready).Status.PID; now != pid {
		t.Errorf("the recorder has process %d, want %d", now, pid)
	}
	w.Ctl("cluster", "set", "eviction=off")
	w.Await("the recorder is left to the kernel", func() bool { return score() == "0" })
	w.Ctl("patch", "service/rec", "-p", `{"spec": {"eviction": "Auto"}}`)
	w.AwaitIdle()
	if score() != "0" {
		t.Errorf("without eviction, the recorder has ended or has the score %q", score())
	}
	w.Ctl("cluster", "unset", "eviction")
	w.Await("the recorder is stopped", func() bool { return strings.Contains(w.Ctl("events"), v1.ReasonEvicted) })
	w.Await("the history has the eviction", func() bool { return strings.Contains(w.Ctl("top", "service/rec", "--since", "1h"), "eviction") })
}

// TestFullAtOnce has a recorder take the disk with one call. Its victim has written only as it started.
func TestFullAtOnce(t *testing.T) {
	t.Parallel()
	w := startFullNode(t)
	w.Apply(w.inside("rec", "record, /data, space", "rec"))
	w.AwaitTask("web", "runs", ready)
	w.AwaitTask("rec", "runs", ready)
	w.Try("exec", "service/rec", "--", "/tools/inside", "write", "/data/go") // which may be stopped with the task
	w.Await("the recorder is stopped", func() bool {
		return strings.Contains(w.Ctl("events"), v1.ReasonEvicted)
	})
	w.Await("its neighbours have room", func() bool {
		bytes, _ := w.free()
		return bytes > 16<<20
	})
	w.AwaitTask("rec", "is held back", func(t v1.Task) bool { return !ready(t) })
	w.removeFrom("film")
	if _, err := os.Stat(filepath.Join(harness.First[v1.Volume](w.Node, "volumes").Status.Path, "go")); err != nil {
		t.Errorf("another file is gone, too: %v", err)
	}
	w.Await("the node is ready", func() bool { return w.Get("/readyz").Code == 200 })
}

// TestPreallocationIsNoFlood has a queue allocate its journal at once. It is stopped only when it goes on.
func TestPreallocationIsNoFlood(t *testing.T) {
	t.Parallel()
	w := startFullNode(t)
	w.Apply(w.inside("queue", "queue, /data", "queue"))
	w.AwaitTask("web", "runs", ready)
	w.AwaitTask("queue", "runs", ready)
	isEvicted := func() bool { return strings.Contains(w.Ctl("events"), v1.ReasonEvicted) }
	w.Try("exec", "service/queue", "--", "/tools/inside", "write", "/data/journal") // which an eviction would end
	w.Await("the journal is allocated", func() bool {
		bytes, _ := w.free()
		return bytes <= 132<<20
	})
	if w.AwaitIdle(); isEvicted() {
		t.Fatalf("the queue is evicted although it does not grow:\n%s", w.Ctl("events"))
	}
	w.Try("exec", "service/queue", "--", "/tools/inside", "write", "/data/go")
	w.Await("the queue is stopped", isEvicted)
}
