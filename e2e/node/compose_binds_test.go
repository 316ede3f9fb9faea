//go:build e2e

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const withBinds = `
name: office
services:
  cups:
    image: warren.io/hello:1
    restart: always
    volumes: ["./cups:/etc/cups", "./state.json:/state.json"]
  web:
    image: warren.io/hello:1
    restart: always
    volumes:
      - ./cups:/etc/web
      - ./state.json:/etc/web/inner/state.json
      - /etc/localtime:/etc/localtime:ro
      - /etc/timezone:/etc/timezone
      - %s:/sockets:ro
`

// TestComposeWritableBinds checks that what a task writes to uploaded files stays, while new uploads still arrive.
func TestComposeWritableBinds(t *testing.T) {
	t.Parallel()
	temporary, err := os.MkdirTemp("/tmp", "display")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(temporary) })
	cleared := filepath.Join(temporary, "sockets")
	w, dir := startNode(t, "--allow-host-path", cleared), t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"cups/cupsd.conf", "cups/ppd/old", "cups/printers.conf", "state.json"} {
		write(t, at(name), "first")
	}
	apply := func() string { return applyProject(w, at("compose.yaml"), fmt.Sprintf(withBinds, cleared), "--wait") }
	contains(t, "apply", apply(), "stays on its node")

	web := w.AwaitTask("office-web", "runs", ready)
	if zone, err := os.ReadFile("/etc/localtime"); err == nil && fileIn(web, "/etc/localtime") != string(zone) {
		t.Error("the task does not have the time zone of its node")
	}

	cups := w.AwaitTask("office-cups", "runs", ready)
	printers := inTask(cups, "/etc/cups/printers.conf")
	write(t, printers+".N", "laser")
	write(t, inTask(cups, "/state.json"), "written")
	if err := errors.Join(os.Rename(printers, printers+".O"), os.Rename(printers+".N", printers)); err != nil {
		t.Fatal(err)
	}
	w.AwaitTask("office-cups", "has data", func(t v1.Task) bool { return t.Status.ChangedFiles })
	check := func(after, conf, ppd string) {
		t.Helper()
		before := cups.Status.StartedAt
		cups = w.AwaitTask("office-cups", "runs after "+after, func(t v1.Task) bool {
			return ready(t) && t.Status.StartedAt.After(before)
		})
		got := []string{fileIn(cups, "/state.json")}
		for _, name := range []string{"printers.conf", "printers.conf.O", "cupsd.conf", "ppd/old"} {
			got = append(got, fileIn(cups, "/etc/cups/"+name))
		}
		if want := []string{"written", "laser", "first", conf, ppd}; !slices.Equal(got, want) {
			t.Fatalf("after %s the task has %q, want %q", after, got, want)
		}
	}

	syscall.Kill(cups.Status.PID, syscall.SIGKILL)
	check("a crash", "first", "first")

	w.Terminate()
	w.StartAlone("--allow-host-path", cleared)
	w.AwaitReady()
	write(t, at("cups/cupsd.conf"), "second")
	os.RemoveAll(at("cups/ppd"))
	apply()
	check("an update", "second", noFile)
	web = awaitReplicas(w, "office-web", 1)[0]
	if got := fileIn(web, "/etc/web/cupsd.conf"); got != "second" || web.Status.ChangedFiles {
		t.Errorf("the reader has %q, and changedFiles is %t", got, web.Status.ChangedFiles)
	}

	w.CutPower()
	harness.Must(t, os.Remove(cleared))
	w.AwaitExit()
	w.StartAlone("--allow-host-path", cleared)
	w.AwaitReady()
	check("a reboot", "second", noFile)
	w.AwaitTask("office-web", "has its host path again", func(t v1.Task) bool {
		return ready(t) && t.Status.StartedAt.After(web.Status.StartedAt)
	})

	w.Ctl("delete", "-f", at("compose.yaml"))
	apply()
	check("a deletion", "second", noFile)
}

// TestChangedUploadsAreKept follows what a task has written through a rollback, past the commands that do not save it,
// and into a volume.
func TestChangedUploadsAreKept(t *testing.T) {
	t.Parallel()
	backups, pass := backupDir(t)
	w, dir := startNode(t, "--allow-host-path", backups), t.TempDir()
	const project = "name: office\nservices: {cups: {image: 'warren.io/hello:1', volumes: ['%s']}}\n"
	const uploaded = "./printers.conf:/etc/cups/printers.conf"
	apply := func(text string, flags ...string) v1.Task {
		applyProject(w, dir+"/compose.yaml", text, append(flags, "--wait")...)
		return awaitReplicas(w, "office-cups", 1)[0]
	}
	check := func(after string, cups v1.Task) {
		t.Helper()
		if got := fileIn(cups, "/etc/cups/printers.conf"); got != "own" {
			t.Fatalf("after %s the task has %q", after, got)
		}
	}
	write(t, dir+"/printers.conf", "good")
	cups := apply(fmt.Sprintf(project, uploaded))
	write(t, inTask(cups, "/etc/cups/printers.conf"), "own")
	w.AwaitTask("office-cups", "has data", func(t v1.Task) bool { return t.Status.ChangedFiles })

	write(t, dir+"/printers.conf", "bad")
	w.Try("apply", "-f", dir+"/compose.yaml").Want(1, "both you and task office-cups-1-1 have changed /etc/cups/printers.conf")
	check("keep", apply(fmt.Sprintf(project, uploaded), "--on-conflict", "keep", "--prune"))
	if got := fileIn(apply(fmt.Sprintf(project, uploaded), "--on-conflict", "overwrite"), "/etc/cups/printers.conf"); got != "bad" {
		t.Fatalf("after the update the task has %q", got)
	}
	w.Await("an event names it", func() bool { return regexp.MustCompile(`ChangeReplaced.*printers.conf`).MatchString(w.Ctl("events")) })
	write(t, dir+"/printers.conf", "good")
	check("the rollback", apply(fmt.Sprintf(project, uploaded)))

	const changes = "what service office-cups has changed in /etc/cups"
	w.Apply("{apiVersion: warren.io/v1, kind: Secret, metadata: {name: vault}, " +
		"spec: {stringData: {pass: correct horse battery}}}")
	w.Apply("{apiVersion: warren.io/v1, kind: BackupTarget, metadata: {name: stick}, " +
		"spec: {url: " + backups + ", passphrase: {secret: vault, key: pass}}}")
	if run := w.Try("backup", "run", "stick"); run.Code != 3 || !strings.Contains(run.Stderr, changes) {
		t.Errorf("backup run exits with %d, want 3 for the changes: %s", run.Code, run.Stderr)
	}
	contains(t, "why", w.Try("why", "backuptarget/stick").Out, changes)
	recovery := w.Warren("recover", "--from", backups, "--passphrase-file", pass, "--dry-run",
		"--data-dir", t.TempDir(), "--lost-node", "n1")
	contains(t, "recover", recovery.Stderr, changes)
	contains(t, "node rm", w.Try("node", "rm", "n1").Stderr, changes)
	contains(t, "reset", w.Warren("reset").Stderr, "changes/office-cups")

	saved := t.TempDir()
	w.Run(w.Ctl("cp", "office-cups:/etc/cups", "-"), "tar", "-xp", "-C", saved)
	w.Ctl("volume", "import", "office-printers", saved+"/cups")
	check("the move to a volume", apply(fmt.Sprintf(project, "printers:/etc/cups")+"volumes: {printers: }"))
	if run := w.Try("backup", "run", "stick"); strings.Contains(run.Stderr, changes) {
		t.Errorf("with a volume, backup run still says: %s", run.Stderr)
	}
}
