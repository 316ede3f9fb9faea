//go:build e2e

package node

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

const (
	longName = "the_gateway_for_all_the_machines_in_the_hall"
	hallDB   = `
services:
  db:
    image: warren.io/hello:1
    command: [-rows, /data/rows]
    volumes: [data:/data]
volumes:
  data:
`
	// hallNotes keeps its rows in the project's directory, and has a tool that has to run only on request.
	hallNotes = `
services:
  notes: {image: warren.io/hello:1, command: [-rows, /app/rows], volumes: [".:/app"]}
  reset: {image: warren.io/hello:1, command: [-exit, "0"], profiles: [tools]}
`
	hallOverride = "services: {" + longName + ": {image: 'warren.io/hello:1', command: [-lines, '1']}}\n"
)

// TestComposeVerbs takes a project through a Compose user's day, beside another one that has to stay as it is.
func TestComposeVerbs(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	dir := filepath.Join(t.TempDir(), "My_Hall")
	below := filepath.Join(dir, "docs")
	if err := os.MkdirAll(below, 0o755); err != nil {
		t.Fatal(err)
	}
	override := filepath.Join(dir, "compose.override.yaml")
	write(t, filepath.Join(dir, "compose.yaml"), hallDB)
	write(t, override, hallOverride)
	compose := func(args ...string) string {
		t.Helper()
		cmd := w.Program(w.Binary("warrenctl"), append([]string{"compose"}, args...)...)
		cmd.Dir = below
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("compose %q: %v\n%s", args, err, out)
		}
		return string(out)
	}
	shows := func(out, pattern string) {
		t.Helper()
		if !regexp.MustCompile("(?m)"+pattern).MatchString(out) || strings.Contains(out, "yard-db") {
			t.Errorf("want %s, and nothing of the other project:\n%s", pattern, out)
		}
	}

	w.Ctl("apply", "-f", filepath.Join(dir, "compose.yaml"), "--set", "yard")
	w.AwaitTask("yard-db", "runs", ready)
	changes, _, asksIfRenamed := strings.Cut(compose("up", "-d"), "warning: if it is to replace service yard-db")
	if shows(changes, `^service/my-hall-the-gateway-\S+ created$`); !asksIfRenamed {
		t.Error("nothing says that the project starts without the data of its like")
	}
	addRowTo(w, "my-hall-db", "0")
	shows(w.Ctl("get", "projects"), `^my-hall +Healthy +2/2 `)
	shows(compose("ps"), `^my-hall-db-1-1 +Running(.|\n)*^my-hall-the-gateway-\S+ +Running`)
	shows(compose("logs"), `^my-hall-db-1-1 +\|`)
	shows(compose("logs", longName), `\Amy-hall-the-gateway-`)
	shows(w.Ctl("top", "--project", "my-hall", "--interval", "10ms"), `^my-hall-db-1-1 `)

	w.Ctl("cp", insideProgram(t), "my-hall-db-1-1:/inside")
	for _, flags := range [][]string{{"-u", "1234", "-e", "A=hall", "-w", "/data"}, {"--user", "1234", "--env", "A=hall", "--workdir", "/data"}} {
		contains(t, "exec", compose(append(append([]string{"exec"}, flags...), "db", "/inside", "about")...), "1234", "A=hall", `"/data"`)
	}

	w.Ctl("restart", "--project", "yard")
	compose("restart", "db")
	shows(w.Ctl("events", "--project", "my_hall"), `my-hall-db`)
	shows(compose("ps", "-q", "db"), `^task/my-hall-db-1-1$`)

	neighbour := w.AwaitTask("yard-db", "was replaced", func(t v1.Task) bool { return ready(t) && t.Metadata.Name == "yard-db-1-2" })
	if err := os.Remove(override); err != nil {
		t.Fatal(err)
	}
	shows(compose("down"), `orphans.*my-hall-the-gateway-`)
	shows(compose("ps", "-q"), `\Atask/my-hall-the-gateway-\S+\n\z`)
	w.Ctl("patch", "volume/my-hall-data", "-p", `{"spec": {"snapshots": {"every": "6h"}}}`)
	shows(compose("up", "-d", "--remove-orphans"), `^service/my-hall-the-gateway-\S+ deleted$`)
	shows(w.Ctl("get", "volume/my-hall-data", "-o", "yaml"), `every: 6h`)
	awaitCount(w, "my-hall-db", "1")

	shows(compose("down", "-v"), `^volume/my-hall-data deleted$`)
	compose("up", "-d")
	awaitCount(w, "my-hall-db", "0")
	if kept := w.Ctl("volume", "kept"); strings.Contains(kept, "my-hall-data") {
		t.Errorf("down -v has kept the data:\n%s", kept)
	}

	notes := filepath.Join(t.TempDir(), "compose.yaml")
	write(t, notes, hallNotes)
	w.Ctl("apply", "-f", notes, "--set", "desk", "--profile", "tools")
	addRowTo(w, "desk-notes", "0")
	shows(compose("-f", notes, "-p", "desk", "restart"), `\Aservice/desk-notes restarting\n(service/desk-notes.*\n)*\z`)
	compose("-p", "desk", "down", "-v")
	w.Ctl("apply", "-f", notes, "--set", "desk")
	awaitCount(w, "desk-notes", "1")

	w.Ctl("delete", "--project", "my-hall", "--wait")
	shows(w.Ctl("get", "projects"), `^my-hall +Empty +0/0 `)
	w.Ctl("delete", "volume/my-hall-data", "--wait")
	w.Await("the node reports the kept data", func() bool { return strings.Contains(w.Ctl("volume", "kept"), "my-hall-data") })
	shows(w.Try("apply", "-f", filepath.Join(dir, "compose.yaml"), "--set", "my-hall").Stderr, `is of the project my_hall`)
	w.AwaitTask("yard-db", "is untouched", func(t v1.Task) bool { return ready(t) && t.Metadata.UID == neighbour.Metadata.UID })
}
