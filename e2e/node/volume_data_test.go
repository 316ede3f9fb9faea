//go:build e2e

package node

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// withVolume returns a manifest with a service that keeps rows, and its volume.
func withVolume(name, volumeSpec string) string {
	return "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: " + name + "}\nspec: {" + volumeSpec + "}\n---\n" +
		service(name, strings.Replace(keepsRows, "volume: db", "volume: "+name, 1))
}

// awaitCount waits until a service serves a number of rows.
func awaitCount(w *harness.Node, service, want string) {
	w.T.Helper()
	w.AwaitTask(service, "has "+want+" rows", func(t v1.Task) bool { return ready(t) && t.Metadata.Deleted.IsZero() && countRows(w, t) == want })
}

// addRowTo adds a row to a service that has a number of them.
func addRowTo(w *harness.Node, service, has string) {
	w.T.Helper()
	awaitCount(w, service, has)
	r, err := w.Browser().Post("http://"+w.AwaitTask(service, "runs", ready).Status.Address+":8080/rows", "text/plain", nil)
	if err != nil || r.StatusCode != http.StatusOK {
		w.T.Fatal(r, err)
	}
	r.Body.Close()
}

func awaitCause(w *harness.Node, what string, words ...string) {
	w.T.Helper()
	w.Await("why "+what+" says "+words[0], func() bool { return strings.Contains(w.Try("why", what).Out, words[0]) })
	contains(w.T, "why", w.Ctl("why", what), words...)
}

// TestKeptData checks that a volume that is deleted and applied again has its data, and is empty only on request.
func TestKeptData(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	remove := func(name string) { w.Ctl("delete", "service/"+name, "volume/"+name, "--wait") }
	w.Apply(withVolume("db", ""))
	addRowTo(w, "db", "0")
	w.Ctl("volume", "snapshot", "db", "one")
	remove("db")
	w.Apply(withVolume("db", ""))
	addRowTo(w, "db", "1")
	contains(t, "snapshots", w.Ctl("volume", "snapshots", "db"), "one")
	if events := w.Ctl("events"); strings.Contains(events, "left the kept data") {
		t.Errorf("the return of kept data warns:\n%s", events)
	}

	remove("db")
	var kept []struct{ ID, Volume, Node string }
	if err := json.Unmarshal([]byte(w.Ctl("volume", "kept", "--output", "json")), &kept); err != nil || len(kept) != 1 || kept[0].Volume != "db" {
		t.Fatal(kept, err)
	}
	dir := filepath.Join(w.DataDir, "volumes", "kept")
	harness.Local(t, "cp", "-a", filepath.Join(dir, kept[0].ID), filepath.Join(dir, "db-1")).Must()
	w.KillWarren() // it looks at its disk when it starts, and otherwise once a minute
	w.StartAlone()
	w.AwaitReady()
	w.Await("both copies are known", func() bool { return strings.Count(w.Ctl("volume", "kept"), "n1") == 2 })
	w.Apply(withVolume("db", ""))
	awaitCause(w, "service/db", "has kept data more than once", "db-1 on node n1", "warrenctl volume adopt db")
	w.Ctl("volume", "reset", "db", "--node", "n1", "--timeout", "90s")
	awaitCount(w, "db", "0")
	w.Ctl("volume", "adopt", "db", kept[0].ID, "--node", "n1", "--timeout", "90s")
	awaitCount(w, "db", "2")
	w.Apply(withVolume("db", ""), "--wait")

	if r := w.Try("volume", "rm", "--kept", "db-1", "db-2"); r.Code == 0 || w.Ctl("volume", "kept", "-o", "name") != "db-1\n" {
		t.Errorf("removing what does not exist: %+v", r)
	}
	w.Ctl("volume", "rm", "--kept", "db-1")
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("still kept: %v", left)
	}
	const request = "apiVersion: warren.io/v1\nkind: VolumeOperation\nmetadata: {name: x}\nspec: {volume: db, type: Reset, node: n1}\n"
	if r := w.Feed(request, "apply", "-f", "-"); r.Code == 0 || !strings.Contains(r.Stderr, "not written in manifests") {
		t.Errorf("an operation in a manifest: %+v", r)
	}
}

// TestImportAndExport brings data in and out with owners and modes, and checks that a broken archive replaces nothing.
func TestImportAndExport(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	w.Apply(withVolume("db", ""))
	addRowTo(w, "db", "0")
	archive := filepath.Join(dir, "db.tar")
	w.Ctl("volume", "export", "db", "-o", archive)
	addRowTo(w, "db", "1")
	whole, err := os.ReadFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	if r := w.Feed(string(whole[:len(whole)/2]), "volume", "import", "db", "-"); r.Code == 0 {
		t.Errorf("half an archive: %+v", r)
	}
	awaitCount(w, "db", "2")
	if r := w.Feed(w.Ctl("volume", "export", "db", "--output", "-"), "volume", "import", "copy", "-", "--node", "n1"); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	w.Apply(withVolume("copy", ""))
	awaitCount(w, "copy", "2")

	tree := filepath.Join(dir, "tree")
	harness.Local(t, "sh", "-c", `mkdir "$1" && tar -xf "$2" -C "$1"`, "sh", tree, archive).Must()
	secret := filepath.Join(tree, "secret")
	if err := errors.Join(os.WriteFile(secret, nil, 0o640), os.Chown(secret, 70, 71)); err != nil {
		t.Fatal(err)
	}
	w.Ctl("volume", "import", "db", tree, "--timeout", "90s")
	awaitCount(w, "db", "1")
	var st syscall.Stat_t
	if err := syscall.Stat(dataDirOf(w, "db")+"/secret", &st); err != nil || st.Uid != 70 || st.Gid != 71 || st.Mode&0o777 != 0o640 {
		t.Errorf("%+v, %v", st, err)
	}

	if err := errors.Join(os.Chown(dataDirOf(w, "db"), 72, 73), exec.Command("tar", "-cf", archive, "-C", tree, "secret").Run()); err != nil {
		t.Fatal(err)
	}
	r := w.Try("volume", "import", "db", archive)
	if err := syscall.Stat(dataDirOf(w, "db"), &st); err != nil || st.Uid != 72 || st.Mtim.Sec <= 0 || !strings.Contains(r.Stderr, "keeps the owner 72:73") {
		t.Errorf("an archive without its top directory: %+v, %+v, %v", r, st, err)
	}
}

func dataDirOf(w *harness.Node, volume string) string {
	return strings.TrimSpace(w.Ctl("get", "volume/"+volume, "-o", "jsonpath={.status.path}"))
}
