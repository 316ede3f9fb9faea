//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// awaitWhy waits until the first line of the answer contains all words.
func awaitWhy(w *harness.Node, thing string, words ...string) {
	w.T.Helper()
	w.AwaitSeeing(fmt.Sprintf("why %s has %q in its first line", thing, words), func() (string, bool) {
		r := w.Try("why", thing)
		line, _, _ := strings.Cut(r.Out, "\n")
		return r.Text(), r.OK() && strings.HasPrefix(line, thing+" ") && hasAll(line, words)
	})
}

func hasAll(text string, words []string) bool {
	for _, word := range words {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

// fault is something that goes wrong, and what the first line of the answer says about it.
type fault struct {
	name   string
	inject func(w *harness.Node)
	thing  string
	says   []string
}

// applyService returns a function that applies a service.
func applyService(name, spec string) func(*harness.Node) {
	return func(w *harness.Node) { w.Apply(service(name, spec)) }
}

// applyAndDo returns a function that applies a service, waits until it runs, and does something to it.
func applyAndDo(name, spec string, more func(w *harness.Node)) func(*harness.Node) {
	return func(w *harness.Node) { w.Apply(service(name, spec), "--wait"); more(w) }
}

func ctl(args ...string) func(*harness.Node) { return func(w *harness.Node) { w.Ctl(args...) } }

func crash(name string, signal syscall.Signal, shim bool) func(*harness.Node) {
	return func(w *harness.Node) {
		pid := w.AwaitTask(name, "runs", ready).Status.PID
		victims := []int{pid}
		if shim {
			victims = []int{parentOf(w.T, pid), pid}
		}
		for _, p := range victims {
			if err := syscall.Kill(p, signal); err != nil && (!shim || p != pid) { // containerd kills what has no shim
				w.T.Fatal(err)
			}
		}
	}
}

func parentOf(t *testing.T, pid int) int {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	parent, err := strconv.Atoi(fields[1])
	if err != nil {
		t.Fatal(err)
	}
	return parent
}

const lockedAddress = "127.0.0.1:5001"

var faults = []fault{
	{"no such image", applyService("noimage", imageLine("none:1")), "task/noimage-1-1", []string{"its image 127.0.0.1:5000/none:1 cannot be fetched", "not found"}},
	{"registry down", applyService("noregistry", "image: 127.0.0.1:1/none:1\n"), "task/noregistry-1-1", []string{"127.0.0.1:1/none:1 cannot be fetched", "connection refused"}},
	{"no login", applyService("nologin", "image: "+lockedAddress+"/web:1\n"), "task/nologin-1-1", []string{"cannot be fetched", "authorization failed"}},
	{"other platform", applyService("platform", imageLine("arm:1")), "service/platform", []string{"is pending: no node fits: node n1 is linux/amd64, and the image is made for linux/s390x"}},
	{"no such command", applyService("nocommand", image+"command: [/no/such/program]"), "task/nocommand-1-1", []string{"can never run", "/no/such/program"}},
	{"crash loop", applyService("crash", image+"args: [-exit, \"3\"]\nrestart: {delay: 100ms, maxDelay: 10m}"), "service/crash", []string{"0 of 1 task ready", "exited with code 3", "failures in a row"}},
	{"out of memory", applyService("greedy", image+"args: [-eat, 64Mi]\nresources: {limits: {memory: 32Mi}}\nrestart: {delay: 1m, maxDelay: 10m}"),
		"task/greedy-1-1", []string{"is not running", "killed for using more memory than its limit"}},
	{"killed by a signal", applyAndDo("shot", image, crash("shot", syscall.SIGKILL, false)), "task/shot-1-1", []string{"has been running on node n1", "after 1 restart: its process was killed by signal 9"}},
	{"shim killed", applyAndDo("shimless", image, crash("shimless", syscall.SIGKILL, true)), "task/shimless-1-1", []string{"after 1 restart: it was lost when the machine or its shim went down"}},
	{"no memory", applyService("big", image+"resources: {reservations: {memory: 900Gi}}"), "task/big-1-1", []string{"is pending: no node fits: node n1 lacks memory: 900Gi is requested"}},
	{"scaled down", applyAndDo("small", image+"replicas: 2", ctl("scale", "service/small", "--replicas", "1")), "task/small-2-2",
		[]string{"was removed", "service small wants 1 replica; user root changed service/small: spec.replicas 2 -> 1"}},
	{"scaled to nothing", applyAndDo("none", image, ctl("scale", "service/none", "--replicas", "0")), "service/none", []string{"has no tasks: spec.replicas is 0"}},
	{"task deleted", applyAndDo("bare", image, ctl("delete", "task/bare-1-1", "--wait")), "task/bare-1-1", []string{"was removed", "user root deleted task/bare-1-1"}},
	{"service deleted", applyAndDo("left", image, ctl("delete", "service/left", "--wait")), "task/left-1-1", []string{"was removed", "user root deleted service/left"}},
	{"restarted", applyAndDo("again", image, ctl("restart", "service/again", "--wait")), "task/again-1-1", []string{"was replaced by again-1-2", "user root changed service/again: restart requested"}},
	{"no restart", applyService("once", image+"args: [-exit, \"5\"]\nrestart: {policy: Never}"), "task/once-1-1", []string{"will not be restarted", "exited with code 5; spec.restart.policy is Never"}},
	{"too many failures", applyService("thrice", image+"args: [-exit, \"6\"]\nrestart: {delay: 10ms, maxAttempts: 2, maxDelay: 10m}"), "task/thrice-1-1",
		[]string{"will not be restarted", "failed 3 times in a row; last: exited with code 6; spec.restart.maxAttempts is 2"}},
}

// TestWhy injects faults and asks for their reason, which must be in the first line of each answer.
func TestWhy(t *testing.T) {
	t.Parallel()
	manifests := t.TempDir()
	write(t, filepath.Join(manifests, "kiosk.yaml"), service("kiosk", image))
	w := startNode(t, "--manifests", manifests)
	s := newRegistry(w)
	s.push("arm:1", helloImage(t, "other", "s390x"))
	newRegistryAt(w, lockedAddress).login.Store("somebody:secret")
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			f.inject(w)
			awaitWhy(w, f.thing, f.says...)
		})
	}
	t.Run("healthy", func(t *testing.T) {
		w.Apply(service("fine", image+"replicas: 2"), "--wait")
		awaitWhy(w, "service/fine", "is healthy: all 2 tasks are running")
	})
	t.Run("refused manifests", func(t *testing.T) {
		write(t, filepath.Join(manifests, "bad.yaml"), "apiVersion: warren.io/v1\nkind: Nonsense\n")
		awaitWhy(w, "node/n1", "is in trouble: manifests: ", "bad.yaml")
	})
	t.Run("after a kill", func(t *testing.T) { afterKill(w) })
}

// afterKill checks that events still tell the causes in brief after a kill, which clears the memory.
func afterKill(w *harness.Node) {
	w.KillWarren()
	w.StartAlone()
	w.AwaitReady()
	awaitWhy(w, "task/small-2-2", "is gone", "ScaledDown: removed small-2-2: service small wants 1 replica")
	awaitWhy(w, "task/bare-1-1", "user root deleted it")
	awaitWhy(w, "service/left", "user root deleted it")
	w.Await("controllers have made their tasks", func() bool { return len(w.CurrentTasks("fine")) == 2 && ready(w.CurrentTasks("fine")[0]) })
	if r := w.Try("why", "task/nobody-1-1"); r.Code != 1 || !strings.Contains(r.Stderr, `task "nobody-1-1": not found`) {
		w.T.Errorf("exit %d: %s%s", r.Code, r.Out, r.Stderr)
	}
	if got := w.Service("small"); got.Status.Desired != 1 || got.Spec.Mode != v1.Replicated {
		w.T.Errorf("service small: %+v", got.Status)
	}
}
