//go:build e2e

package node

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// tillProject has a database with one writer, and a tool that needs it. INSIDE is the path of that program on the node.
const tillProject = `
name: till
services:
  db:
    image: warren.io/hello:1
    command: [-rows, /data/rows]
    environment: {PASSWORD: "${PASSWORD}"}
    ports: ["8080:8080"]
    volumes: ["data:/data", /cache, "${INSIDE}:/inside:ro"]
    deploy: {update_config: {monitor: 1ms}}
  tool:
    image: warren.io/hello:1
    entrypoint: [/inside]
    user: "1234"
    profiles: [tools]
    depends_on: [db]
    volumes: ["${INSIDE}:/inside:ro"]
volumes: {data: {}}
`

// TestComposeRunWithDirectory edits a directory that is too large for a Secret, and that two services mount.
func TestComposeRunWithDirectory(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	harness.Must(t, os.Mkdir(filepath.Join(dir, "app"), 0o755))
	harness.Must(t, os.Link(insideProgram(t), filepath.Join(dir, "app/inside")))
	file := filepath.Join(dir, "compose.yaml")
	const service = "{image: 'warren.io/hello:1', volumes: ['./app:/app'], deploy: {update_config: {monitor: 1ms}}}"
	write(t, file, "name: desk\nservices: {web: "+service+", worker: "+service+"}")
	w.Ctl("compose", "-f", file, "up", "-d")

	write(t, filepath.Join(dir, "app/edit"), "new")
	w.Ctl("compose", "-f", file, "run", "--rm", "--entrypoint", "/app/inside", "web", "remove", "/app/edit")
	w.Ctl("compose", "-f", file, "run", "--rm", "--entrypoint", "/app/inside", "web", "mkdir", "/app/made")
	w.Ctl("compose", "-f", file, "exec", "worker", "/app/inside", "remove", "/app/made")
	if out := w.Ctl("compose", "-f", file, "up", "-d"); strings.Contains(out, "configured") {
		t.Errorf("the services have not followed the directory:\n%s", out)
	}
}

func TestComposeRun(t *testing.T) {
	t.Parallel()
	inside, dir := insideProgram(t), t.TempDir()
	w := startNode(t, "--allow-host-path", filepath.Dir(inside))
	write(t, filepath.Join(dir, "compose.yaml"), tillProject)
	setPassword := func(value string) {
		write(t, filepath.Join(dir, ".env"), "INSIDE="+inside+"\nDRY_RUN=1\nPASSWORD="+value+"\n")
	}
	compose := func(args ...string) []string {
		return slices.Concat([]string{"compose", "-f", filepath.Join(dir, "compose.yaml")}, args)
	}
	setPassword("first")

	t.Log("a service of an inactive profile gets its dependency, and exact streams")
	data := strings.Repeat("\x00\xff\r\nno newline at the end", 5000)
	if r := w.Feed(data, compose("run", "--rm", "tool", "cat")...); r.Code != 0 || r.Out != data {
		t.Fatalf("piped: exit code %d, %d of %d bytes, %s", r.Code, len(r.Out), len(data), r.Stderr)
	}
	db := w.AwaitTask("till-db", "runs", ready)
	w.Try(compose("run", "--rm", "--no-deps", "tool", "exit", "5")...).Want(5, "")
	w.Try(compose("run", "--rm", "--entrypoint", "/hello", "tool", "-connect", "db:8080", "-exit", "0")...).Want(0, "")
	w.Try(compose("run", "--rm", "--entrypoint", "/missing", "tool")...).Want(127, "")

	t.Log("a one-off has the files as they are now, and writes beside the service, which stays as it is")
	setPassword("second")
	about := w.Try(compose("run", "--rm", "-e", "A=$(HOME)", "-e", "DRY_RUN", "-u", "77", "-w", "/data",
		"--entrypoint", "/inside", "db", "about")...).Want(0, "")
	contains(t, "about", about.Out, "PASSWORD=second", "A=$(HOME)", "DRY_RUN=1", `"uid":77`, `"dir":"/data"`)
	w.Try(compose("run", "--rm", "--entrypoint", "/inside mkdir", "db", "/data/made")...).Want(0, "")
	w.Ctl(compose("exec", "db", "/inside", "remove", "/data/made")...)
	if left := w.Ctl("get", "jobs,secrets", "-o", "name"); strings.Contains(left, "-run-") {
		t.Errorf("run --rm has left:\n%s", left)
	}

	t.Log("a terminal")
	master, slave := pty(t, 91, 33)
	cmd := w.Program(w.Binary("warrenctl"), compose("run", "--rm", "--no-deps", "tool", "sizes")...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.Env = append(os.Environ(), "WARREN_SERVER=unix://"+w.Socket())
	s := harness.Begin(t, cmd)
	go io.Copy(s, master)
	_ = slave.Close()
	s.AwaitLine("^size 91x33$")
	_, _ = master.Write([]byte("q\r"))
	s.Wait().Want(7, "")

	t.Log("down removes what stays")
	w.Try(compose("run", "-d", "--name", "second", "db")...).Want(0, "task/till-second.1\n")
	w.Try(compose("run", "--no-deps", "tool", "exit", "0")...).Want(0, "")
	if jobs := w.Ctl("get", "jobs", "-o", "yaml"); strings.Contains(jobs, "value: second") {
		t.Errorf("viewers can read the password:\n%s", jobs)
	}
	if now := w.Tasks("till-db"); len(now) != 1 || now[0].Status.PID != db.Status.PID {
		t.Errorf("the service has not kept its process %d: %+v", db.Status.PID, now)
	}
	write(t, inTask(db, "/cache/old"), "old")
	contains(t, "down", w.Try(compose("down")...).Want(0, "").Stderr, "is in the snapshot till-db-cache@")
	if left := w.Ctl("get", "jobs,tasks,services,secrets,volumes", "-o", "name"); left != "volume/till-data\nvolume/till-db-cache\n" {
		t.Errorf("down has left:\n%s", left)
	}
	if v := harness.Item[v1.Volume](w, "volumes", "till-data"); v.Spec.Access != v1.SingleWriter {
		t.Errorf("the volume has the access %s", v.Spec.Access)
	}
	w.Ctl(compose("up", "-d")...)
	if got := fileIn(w.AwaitTask("till-db", "runs again", ready), "/cache/old"); got != noFile {
		t.Errorf("the anonymous volume has outlived down, with %q", got)
	}
}
