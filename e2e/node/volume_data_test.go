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
	"warren.io/warren/e2e/artifacts"
)

// withVolume returns a manifest with a service that keeps rows, and its volume.
func withVolume(name, volumeSpec string) string {
	return "apiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: " + name + "}\nspec: {" + volumeSpec + "}\n---\n" +
		service(name, strings.Replace(keepsRows, "volume: db", "volume: "+name, 1))
}

// awaitCount waits until a service serves a number of rows.
func (w *testNode) awaitCount(service, want string) {
	w.T.Helper()
	w.awaitTask(service, "has "+want+" rows", func(t *v1.Task) bool { return ready(t) && t.Metadata.Deleted.IsZero() && w.rows(t) == want })
}

// addRowTo adds a row to a service that has a number of them.
func (w *testNode) addRowTo(service, has string) {
	w.T.Helper()
	w.awaitCount(service, has)
	r, err := w.hostHTTP.Post("http://"+w.awaitTask(service, "runs", ready).Status.Address+":8080/rows", "text/plain", nil)
	if err != nil || r.StatusCode != http.StatusOK {
		w.T.Fatal(r, err)
	}
	r.Body.Close()
}

func (w *testNode) awaitCause(what string, words ...string) {
	w.T.Helper()
	w.Await("why "+what+" says "+words[0], func() bool { return strings.Contains(w.try("why", what).out, words[0]) })
	contains(w.T, "why", w.Ctl("why", what), words...)
}

// TestKeptData checks that a volume that is deleted and applied again has its data, and is empty only on request.
func TestKeptData(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	remove := func(name string) { w.Ctl("delete", "service/"+name, "volume/"+name, "--wait") }
	w.Apply(withVolume("db", ""))
	w.addRowTo("db", "0")
	w.Ctl("volume", "snapshot", "db", "one")
	remove("db")
	w.Apply(withVolume("db", ""))
	w.addRowTo("db", "1")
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
	if out, err := exec.Command("cp", "-a", filepath.Join(dir, kept[0].ID), filepath.Join(dir, "db-1")).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	w.KillWarren() // it looks at its disk when it starts, and otherwise once a minute
	w.start()
	w.ready()
	w.Await("both copies are known", func() bool { return strings.Count(w.Ctl("volume", "kept"), "n1") == 2 })
	w.Apply(withVolume("db", ""))
	w.awaitCause("service/db", "has kept data more than once", "db-1 on node n1", "warrenctl volume adopt db")
	w.Ctl("volume", "reset", "db", "--node", "n1", "--timeout", "90s")
	w.awaitCount("db", "0")
	w.Ctl("volume", "adopt", "db", kept[0].ID, "--node", "n1", "--timeout", "90s")
	w.awaitCount("db", "2")
	w.Apply(withVolume("db", ""), "--wait")

	if r := w.try("volume", "rm", "--kept", "db-1", "db-2"); r.code == 0 || w.Ctl("volume", "kept", "-o", "name") != "db-1\n" {
		t.Errorf("removing what does not exist: %+v", r)
	}
	w.Ctl("volume", "rm", "--kept", "db-1")
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("still kept: %v", left)
	}
	const request = "apiVersion: warren.io/v1\nkind: VolumeOperation\nmetadata: {name: x}\nspec: {volume: db, type: Reset, node: n1}\n"
	if r := w.run(request, artifacts.Warrenctl, "apply", "-f", "-"); r.code == 0 || !strings.Contains(r.err, "not written in manifests") {
		t.Errorf("an operation in a manifest: %+v", r)
	}
}

// TestImportAndExport brings data in and out with owners and modes, and checks that a broken archive replaces nothing.
func TestImportAndExport(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	w.Apply(withVolume("db", ""))
	w.addRowTo("db", "0")
	archive := filepath.Join(dir, "db.tar")
	w.Ctl("volume", "export", "db", "-o", archive)
	w.addRowTo("db", "1")
	whole, err := os.ReadFile(archive)
	if err != nil {
		t.Fatal(err)
	}
	if r := w.run(string(whole[:len(whole)/2]), artifacts.Warrenctl, "volume", "import", "db", "-"); r.code == 0 {
		t.Errorf("half an archive: %+v", r)
	}
	w.awaitCount("db", "2")
	if r := w.run(w.Ctl("volume", "export", "db", "--output", "-"), artifacts.Warrenctl, "volume", "import", "copy", "-", "--node", "n1"); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	w.Apply(withVolume("copy", ""))
	w.awaitCount("copy", "2")

	tree := filepath.Join(dir, "tree")
	if out, err := exec.Command("sh", "-c", `mkdir "$1" && tar -xf "$2" -C "$1"`, "sh", tree, archive).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	secret := filepath.Join(tree, "secret")
	if err := errors.Join(os.WriteFile(secret, nil, 0o640), os.Chown(secret, 70, 71)); err != nil {
		t.Fatal(err)
	}
	w.Ctl("volume", "import", "db", tree, "--timeout", "90s")
	w.awaitCount("db", "1")
	var st syscall.Stat_t
	if err := syscall.Stat(w.dataDirOf("db")+"/secret", &st); err != nil || st.Uid != 70 || st.Gid != 71 || st.Mode&0o777 != 0o640 {
		t.Errorf("%+v, %v", st, err)
	}

	if err := errors.Join(os.Chown(w.dataDirOf("db"), 72, 73), exec.Command("tar", "-cf", archive, "-C", tree, "secret").Run()); err != nil {
		t.Fatal(err)
	}
	r := w.try("volume", "import", "db", archive)
	if err := syscall.Stat(w.dataDirOf("db"), &st); err != nil || st.Uid != 72 || st.Mtim.Sec <= 0 || !strings.Contains(r.err, "keeps the owner 72:73") {
		t.Errorf("an archive without its top directory: %+v, %+v, %v", r, st, err)
	}
}

func (w *testNode) dataDirOf(volume string) string {
	return strings.TrimSpace(w.Ctl("get", "volume/"+volume, "-o", "jsonpath={.status.path}"))
}
