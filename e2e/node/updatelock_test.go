//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const lockingTill = `
name: shop
services:
  till:
    image: warren.io/hello:1
    user: "1000"
    read_only: true
    volumes: ["%s:/inside:ro"]
    deploy: {update_config: {order: stop-first}}
    x-warren: {updateLock: {timeout: %s}}
`

// startTill starts a node with a task that has an update lock. Instead of rebooting, the node creates a file.
func startTill(t *testing.T, timeout string) (w *harness.Node, till v1.Task, flags []string, rebooted func() bool) {
	t.Helper()
	program, sign := insideProgram(t), filepath.Join(t.TempDir(), "rebooted")
	flags = []string{"--allow-host-path", program, "--reboot-command", "/usr/bin/touch " + sign}
	w = startNode(t, flags...)
	applyProject(w, filepath.Join(t.TempDir(), "compose.yaml"), fmt.Sprintf(lockingTill, program, timeout))
	return w, w.AwaitTask("shop-till", "runs", ready), flags, func() bool {
		_, err := os.Stat(sign)
		return err == nil
	}
}

func beginSale(w *harness.Node, t v1.Task) {
	w.Ctl("exec", t.Metadata.Name, "--", "/inside", "mkdir", v1.UpdateLockPath)
}

// endSale ignores the result, since the task may be stopped before the command has ended.
func endSale(w *harness.Node, t v1.Task) {
	w.Try("exec", t.Metadata.Name, "--", "/inside", "remove", v1.UpdateLockPath)
}

func holdsLock(t v1.Task) bool { return t.Status.UpdateLock == v1.LockHeld }

func awaitHeldLock(w *harness.Node) {
	w.T.Helper()
	w.Await("a held lock", func() bool { return slices.ContainsFunc(w.CurrentTasks("shop-till"), holdsLock) })
}

func TestUpdateLockDefersAnUpdate(t *testing.T) {
	t.Parallel()
	w, till, flags, _ := startTill(t, "1h")
	beginSale(w, till)
	endSale(w, till)
	beginSale(w, till)
	if now := w.AwaitTask("shop-till", "runs", ready); holdsLock(now) {
		t.Error("a sale is written to the store although nothing waits for it")
	}
	w.Ctl("restart", "service/shop-till")
	awaitHeldLock(w)
	awaitWhy(w, "service/shop-till", "waits for the update lock of "+till.Metadata.Name)
	w.KillWarren()
	w.StartAlone(flags...)
	w.AwaitReady()
	awaitHeldLock(w)
	checkAlive(w, till)
	endSale(w, till)
	till = awaitSuccessor(w, till)

	beginSale(w, till)
	w.Ctl("restart", "service/shop-till")
	awaitHeldLock(w)
	contains(t, "why", w.Try("why", "service/shop-till").Out, "warrenctl delete task/"+till.Metadata.Name)
	w.Ctl("delete", "task/"+till.Metadata.Name)
	awaitSuccessor(w, till)
}

func TestUpdateLockDefersAReboot(t *testing.T) {
	t.Parallel()
	reboot := []string{"node", "reboot", "n1", "--force", "--timeout", "10ms"}
	t.Run("overridden", func(t *testing.T) {
		w, till, flags, rebooted := startTill(t, "1h")
		beginSale(w, till)
		w.Try(reboot...)
		awaitHeldLock(w)
		contains(t, "why", w.Try("why", "node/n1").Out, "defers the reboot of node n1")
		w.KillWarren()
		w.StartAlone(flags...)
		w.AwaitReady()
		awaitHeldLock(w)
		if rebooted() {
			t.Fatal("the node has rebooted during a sale")
		}
		w.Try(append(reboot, "--ignore-locks")...)
		w.Await("the reboot", rebooted)
		next := w.Try("exec", till.Metadata.Name, "--", "/inside", "mkdir", v1.UpdateLockPath)
		contains(t, "the next sale", next.Out, "file exists")
	})
	t.Run("timeout", func(t *testing.T) {
		w, till, _, rebooted := startTill(t, "1s")
		beginSale(w, till)
		w.Try(reboot...)
		w.Await("the reboot", rebooted)
	})
}
