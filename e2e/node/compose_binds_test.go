//go:build e2e

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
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
	apply := func() string { return w.applyProject(at("compose.yaml"), fmt.Sprintf(withBinds, cleared), "--wait") }
	contains(t, "apply", apply(), "stays on its node")

	web := w.awaitTask("office-web", "runs", ready)
	if zone, err := os.ReadFile("/etc/localtime"); err == nil && fileIn(web, "/etc/localtime") != string(zone) {
		t.Error("the task does not have the time zone of its node")
	}

	cups := w.awaitTask("office-cups", "runs", ready)
	printers := inTask(cups, "/etc/cups/printers.conf")
	write(t, printers+".N", "laser")
	write(t, inTask(cups, "/state.json"), "written")
	if err := errors.Join(os.Rename(printers, printers+".O"), os.Rename(printers+".N", printers)); err != nil {
		t.Fatal(err)
	}
	w.awaitTask("office-cups", "has data", func(t *v1.Task) bool { return t.Status.ChangedFiles })
	check := func(after, conf, ppd string) {
		t.Helper()
		before := cups.Status.StartedAt
		cups = w.awaitTask("office-cups", "runs after "+after, func(t *v1.Task) bool {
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

	w.terminate()
	w.start("--allow-host-path", cleared)
	w.ready()
	write(t, at("cups/cupsd.conf"), "second")
	os.RemoveAll(at("cups/ppd")) // which turns the Secret into a Config
	apply()
	check("an update", "second", noFile)
	web = w.awaitReplicas("office-web", 1)[0]
	if got := fileIn(web, "/etc/web/cupsd.conf"); got != "second" || web.Status.ChangedFiles {
		t.Errorf("the reader has %q, and changedFiles is %t", got, web.Status.ChangedFiles)
	}

	if err := errors.Join(w.Reboot(), os.Remove(cleared)); err != nil {
		t.Fatal(err)
	}
	<-w.Exited
	w.start("--allow-host-path", cleared)
	w.ready()
	check("a reboot", "second", noFile)
	w.awaitTask("office-web", "has its host path again", func(t *v1.Task) bool {
		return ready(t) && t.Status.StartedAt.After(web.Status.StartedAt)
	})

	w.Ctl("delete", "-f", at("compose.yaml"))
	apply()
	check("a deletion", "second", noFile)
}
