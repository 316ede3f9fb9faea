//go:build e2e

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const tillBehindVPN = `
apiVersion: warren.io/v1
kind: Volume
metadata: {name: sales}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: vpn}
spec: {image: "warren.io/hello:1", env: [{name: PORT, value: "9090"}]}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: till}
spec:
  image: warren.io/hello:1
  command: [/inside, sleep]
  networkOf: vpn
  updateLock: {timeout: 1h}
  mounts: [{path: /inside, hostPath: %s, readOnly: true}, {path: /data, volume: sales}]
`

// TestEveryStopWaitsForTheLock stops a till for causes that are not its own update.
func TestEveryStopWaitsForTheLock(t *testing.T) {
	t.Parallel()
	program := insideProgram(t)
	w := startNode(t, "--allow-host-path", program)
	w.Apply(fmt.Sprintf(tillBehindVPN, program))
	till := w.AwaitTask("till", "runs", ready)
	dir := t.TempDir()
	pass := filepath.Join(dir, "pass")
	write(t, pass, "correct horse battery staple")
	w.Ctl("volume", "snapshot", "sales", "morning")
	for _, step := range []struct {
		asked, answer string
		command       []string
	}{
		{"service/vpn", "waits for the update lock of", []string{"restart", "service/vpn"}},
		{"service/till", "defers the restore of a snapshot", []string{"volume", "restore", "sales", "morning"}},
		{"service/till", "waits for the update lock of", []string{"volume", "backup", "sales", "--stop-tasks",
			"-o", filepath.Join(dir, "sales"), "--passphrase-file", pass}},
	} {
		beginSale(w, till)
		w.Begin(step.command...)
		w.Await("a held lock", func() bool { return slices.ContainsFunc(w.CurrentTasks("till"), holdsLock) })
		w.Await(step.answer, func() bool { return hasAll(w.Try("why", step.asked).Out, []string{step.answer, till.Metadata.Name}) })
		if _, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", till.Status.PID)); err != nil {
			t.Fatalf("%s has stopped the till during a sale", step.command)
		}
		endSale(w, till)
		old := till.Status.PID
		till = w.AwaitTask("till", "runs again", func(t v1.Task) bool { return t.Status.PID != old && ready(t) })
	}
}

const endlessMigration = `
apiVersion: warren.io/v1
kind: Job
metadata: {name: migrate}
spec: {image: "warren.io/hello:1"}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: shop}
spec: {image: "warren.io/hello:1", dependsOn: [{job: migrate}]}
`

func TestRebootsWaitForJobs(t *testing.T) {
	t.Parallel()
	sign := filepath.Join(t.TempDir(), "rebooted")
	w := startNode(t, "--reboot-command", "/usr/bin/touch "+sign)
	rebooted := func() bool {
		_, err := os.Stat(sign)
		return err == nil
	}
	awaitObstacle := func(want string) {
		t.Helper()
		w.Await(want, func() bool { return rebooted() || strings.Contains(w.Try("why", "node/n1").Out, want) })
		if rebooted() {
			t.Fatalf("the node has rebooted although %s", want)
		}
	}
	w.Apply(endlessMigration)
	w.Ctl("create", "job", "nightly", "--image", "warren.io/hello:1")
	w.Await("both jobs run", func() bool {
		running := slices.DeleteFunc(harness.Items[v1.Task](w, "tasks"), func(t v1.Task) bool { return t.Status.PID == 0 })
		return len(running) == 2
	})
	contains(t, "node reboot", w.Try("node", "reboot", "n1").Stderr, "migration migrate.1 is running")
	request, longAgo := w.RebootRequired()+".new", time.Now().AddDate(0, -1, 0) // the node keeps the first time that it sees
	write(t, request, "")
	if err := errors.Join(os.Chtimes(request, longAgo, longAgo), os.Rename(request, w.RebootRequired())); err != nil {
		t.Fatal(err)
	}
	w.Ctl("cluster", "set", "reboot-window=00:00-24:00")
	awaitObstacle("its reboot is late")
	awaitObstacle("migration migrate.1 has not ended")
	w.Ctl("delete", "service/shop", "job/migrate")
	awaitObstacle("task/nightly.1 has not ended")
	w.Ctl("delete", "job/nightly")
	w.Await("the reboot", rebooted)
}
