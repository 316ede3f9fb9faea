//go:build e2e

package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// inTask returns the path at which this process finds a file of a task.
func inTask(task v1.Task, path string) string {
	return fmt.Sprintf("/proc/%d/root%s", task.Status.PID, path)
}

// fileIn returns the text of a file in a task, or why it cannot be read.
func fileIn(task v1.Task, path string) string {
	data, err := os.ReadFile(inTask(task, path))
	if err != nil {
		return errors.Unwrap(err).Error()
	}
	return string(data)
}

const noFile = "no such file or directory"

// checkModes checks the modes and owners of files in a task.
func checkModes(t *testing.T, task v1.Task, all map[string]string) {
	t.Helper()
	for path, want := range all {
		info, err := os.Stat(inTask(task, path))
		if err != nil {
			t.Fatal(err)
		}
		if st := info.Sys().(*syscall.Stat_t); fmt.Sprintf("%s %d:%d", info.Mode(), st.Uid, st.Gid) != want {
			t.Errorf("%s is %s %d:%d, want %s", path, info.Mode(), st.Uid, st.Gid, want)
		}
	}
}

// awaitReplicas waits until a service has n ready tasks of its present template and no others, and returns them by slot.
func awaitReplicas(w *harness.Node, service string, n int) (all []v1.Task) {
	w.T.Helper()
	w.Await(fmt.Sprintf("%d tasks of %s", n, service), func() bool {
		s := w.Service(service)
		all = w.Tasks(service)
		return s.Status.ObservedGeneration == s.Metadata.Generation && s.Status.Updated == n && len(all) == n &&
			!slices.ContainsFunc(all, func(t v1.Task) bool { return !ready(t) })
	})
	return all
}

// applyProject applies a Compose file, and returns the warnings.
func applyProject(w *harness.Node, file, text string, flags ...string) string {
	w.T.Helper()
	write(w.T, file, text)
	errs := w.Try(append([]string{"apply", "-f", file}, flags...)...).Must().Stderr
	return errs
}

const withDirectories = `
name: shop
services:
  app:
    image: warren.io/hello:1
    environment: {V: "%d"}
    volumes: ["./data:/data", "./conf:/conf:ro", "/conf/cache", "bare:/etc:nocopy"]
volumes: {bare: }
`

// TestComposeDirectories checks that edits reach a directory beside what tasks write there, whatever happens to its volume.
func TestComposeDirectories(t *testing.T) {
	t.Parallel()
	cluster, dir := harness.New(t), t.TempDir()
	w, other := cluster.Add("a"), cluster.Add("b")
	w.StartCluster()
	w.ImportImage(w)
	at := func(name string) string { return filepath.Join(dir, name) }
	for name, text := range map[string]string{"data/db/rows": "first", "data/gone": "", "conf/tls/key": "one", "conf/run": ""} {
		write(t, at(name), text)
	}
	noise := make([]byte, v1.MaxData-2048) // nearly the limit
	rand.Read(noise)
	write(t, at("data/noise"), string(noise))
	if err := errors.Join(os.Mkdir(at("data/empty"), 0o700), os.Chown(at("data/empty"), 7, 8), os.Chmod(at("conf/tls/key"), 0o600),
		os.Chmod(at("conf/run"), 0o755), os.Symlink("tls/key", at("conf/link"))); err != nil {
		t.Fatal(err)
	}
	applyProject(w, at("compose.yaml"), fmt.Sprintf(withDirectories, 1))
	task := w.AwaitTask("shop-app", "runs", ready)
	checkModes(t, task, map[string]string{"/data/empty": "drwx------ 7:8", "/conf/tls/key": "-rw------- 0:0", "/conf/run": "-rwxr-xr-x 0:0"})
	if err := os.WriteFile(inTask(task, "/conf/new"), nil, 0o600); !errors.Is(err, syscall.EROFS) || fileIn(task, "/etc/passwd") != noFile {
		t.Errorf("a write to /conf: %v; the volume with nocopy has %q", err, fileIn(task, "/etc/passwd"))
	}
	has := func(after, rows, gone, key string) {
		t.Helper()
		got := []string{fileIn(task, "/data/db/rows"), fileIn(task, "/data/gone"), fileIn(task, "/conf/link")}
		if want := []string{rows, gone, key}; !slices.Equal(got, want) {
			t.Fatalf("after %s the task has %q, want %q", after, got, want)
		}
	}
	replaced := func() {
		t.Helper()
		old := task.Metadata.Name
		task = w.AwaitTask("shop-app", "is replaced", func(t v1.Task) bool { return t.Metadata.Name != old && ready(t) })
	}
	has("the first apply", "first", "", "one")
	if fileIn(task, "/data/noise") != string(noise) {
		t.Error("the large file differs")
	}
	write(t, inTask(task, "/data/db/rows"), "written")
	if err := os.Remove(inTask(task, "/data/gone")); err != nil {
		t.Fatal(err)
	}

	w.Await("the data is known", func() bool { return strings.Contains(w.Ctl("get", "volume/shop-dir-data", "-o", "yaml"), "made: true") })
	write(t, at("data/db/rows"), "second")
	write(t, at("data/page"), "new")
	write(t, at("conf/tls/key"), "two")
	write(t, at("compose.yaml"), fmt.Sprintf(withDirectories, 2))
	refused := w.Try("apply", "-f", at("compose.yaml"))
	if refused.Code != 1 || w.Service("shop-app").Spec.Env[0].Value != "1" {
		t.Fatalf("a conflict has changed the service, or exits with %d", refused.Code)
	}
	contains(t, "apply", refused.Stderr, "both you and tasks have changed files of ./data (volume shop-dir-data): db/rows\n")
	w.Ctl("apply", "-f", at("compose.yaml"), "--wait", "--on-conflict=keep")
	replaced()
	has("another apply", "written", noFile, "two")
	hasPage := func(after, want string) {
		t.Helper()
		if got := fileIn(task, "/data/page"); got != want {
			t.Fatalf("after %s the page is %q, want %q", after, got, want)
		}
	}
	hasPage("another apply", "new")
	w.Ctl("rollout", "undo", "service/shop-app", "--with-sources")
	replaced()
	has("an undo", "written", noFile, "one")
	hasPage("an undo", noFile)

	write(t, at("pass"), "a passphrase for the test")
	backup := []string{at("data.volume"), "--passphrase-file=" + at("pass"), "--alone"}
	w.Ctl(append([]string{"volume", "backup", "shop-dir-data", "-o"}, backup...)...)
	w.Ctl("volume", "reset", "shop-dir-data")
	replaced()
	has("a reset", "first", "", "one")
	w.Ctl(append([]string{"volume", "restore", "shop-dir-data", "--from"}, backup...)...)
	replaced()
	has("a restore", "written", noFile, "one")

	other.Join(w)
	w.AwaitNodes(v1.NodeReady, "b")
	other.ImportImage(w)
	for _, v := range harness.Items[v1.Volume](w, "volumes") {
		w.Ctl("volume", "move", v.Metadata.Name, "--to", "b")
	}
	task = w.AwaitTask("shop-app", "has moved", func(t v1.Task) bool { return t.Spec.Node == "b" && ready(t) })
	has("a move", "written", noFile, "one")

	w.Ctl("apply", "-f", at("compose.yaml"), "--wait", "--on-conflict=overwrite")
	replaced()
	has("an apply after the move", "second", noFile, "two")
	hasPage("an apply after the move", "new")
}

// TestComposeDirectoryInBundle checks that a bundle has all of a directory, not only its files.
func TestComposeDirectoryInBundle(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	write(t, at("shop/compose.yaml"), "services: {app: {image: 'warren.io/hello:1', user: '7:8', volumes: ['.:/all', '../conf:/conf:ro']}}")
	write(t, at("conf/tls/key"), "key")
	if err := errors.Join(os.Mkdir(at("shop/empty"), 0o700), os.Chmod(at("conf/tls/key"), 0o600), os.Symlink("/conf/tls/key", at("shop/link")),
		exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", at("signer")).Run()); err != nil {
		t.Fatal(err)
	}
	public, err := os.ReadFile(at("signer.pub"))
	if err != nil {
		t.Fatal(err)
	}
	w.Apply("apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\n" +
		"spec: {verify: [\"" + strings.TrimSpace(string(public)) + "\"]}\n")
	w.Ctl("bundle", "create", "-f", at("shop/compose.yaml"), "--name", "site", "--allow-missing",
		"--key", at("signer"), "-o", at("site.bundle"))
	w.Ctl("bundle", "apply", at("site.bundle"))
	task := w.AwaitTask("shop-app", "runs", ready)
	checkModes(t, task, map[string]string{"/all/empty": "drwx------ 7:8", "/conf/tls/key": "-rw------- 7:8"})
	if target, err := os.Readlink(inTask(task, "/all/link")); target != "/conf/tls/key" {
		t.Errorf("the link leads to %q: %v", target, err)
	}
}

const withReplicas = `
name: the_name_of_a_repository_that_says_all_of_it
services:
  work_er: {image: "warren.io/hello:1", scale: %d, volumes: [/scratch]}
`

// TestComposeReplicas checks that each replica keeps its own anonymous volume while the service is scaled, in a project with a long name.
func TestComposeReplicas(t *testing.T) {
	t.Parallel()
	w, file := startNode(t), filepath.Join(t.TempDir(), "compose.yaml")
	applyProject(w, file, fmt.Sprintf(withReplicas, 2))
	name := harness.First[v1.Service](w, "services").Metadata.Name
	for _, task := range awaitReplicas(w, name, 2) {
		write(t, inTask(task, "/scratch/slot"), fmt.Sprint(task.Spec.Slot))
	}
	check := func(want ...string) {
		t.Helper()
		for i, task := range awaitReplicas(w, name, len(want)) {
			if got := fileIn(task, "/scratch/slot"); got != want[i] {
				t.Fatalf("%s has %q, want %q", task.Metadata.Name, got, want[i])
			}
		}
	}
	check("1", "2")
	applyProject(w, file, fmt.Sprintf(withReplicas, 1), "--prune")
	check("1")
	applyProject(w, file, fmt.Sprintf(withReplicas, 3), "--prune")
	check("1", "2", noFile)
	w.Ctl("delete", "-f", file)
	applyProject(w, file, fmt.Sprintf(withReplicas, 1))
	w.Ctl("scale", "service/"+name, "--replicas", "2")
	check("1", "2")
	task := w.Tasks(name)[0]
	w.Ctl("cp", insideProgram(t), task.Metadata.Name+":/inside")
	w.Await("the service is found by its own name", func() bool {
		out := w.Try("exec", task.Metadata.Name, "--", "/inside", "lookup", "work_er").Out
		return strings.TrimSpace(out) == task.Status.Address
	})
}

const ofLastRelease = `
name: my_shop
services:
  db: {image: "warren.io/hello:1", volumes: ["rows:/named", "./data:/dir", "/anonymous", "./conf:/conf:ro"]}
  web: {image: "warren.io/hello:1", volumes: ["./site:/www", "./cups:/etc/cups"]}
  worker: {image: "warren.io/hello:1", deploy: {replicas: 2}, volumes: ["/anonymous"]}
volumes: {rows: }
`

// TestComposeOfLastRelease applies a project again that the last release has applied.
// It keeps its data, and gets the edits that it has missed.
func TestComposeOfLastRelease(t *testing.T) {
	t.Parallel()
	w, dir := harness.New(t).Add("a"), t.TempDir()
	file := filepath.Join(dir, "compose.yaml")
	for _, name := range []string{"conf/app.ini", "site/index.html", "cups/cupsd.conf", "cups/printers.conf"} {
		write(t, filepath.Join(dir, name), "first")
	}
	w.BinDir = harness.LastRelease(t)
	w.StartAlone()
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	applyProject(w, file, ofLastRelease)
	replicas := map[string]int{"my-shop-db": 1, "my-shop-web": 1, "my-shop-worker": 2}
	files := map[string][]string{"my-shop-db": {"/named/a", "/dir/a", "/anonymous/a"}, "my-shop-worker": {"/anonymous/a"},
		"my-shop-web": {"/www/a", "/etc/cups/a", "/etc/cups/printers.conf"}}
	for name, paths := range files {
		for _, task := range awaitReplicas(w, name, replicas[name]) {
			for _, path := range paths {
				write(t, inTask(task, path), path)
			}
		}
	}
	check := func(after string) {
		t.Helper()
		for _, name := range meta.SortedKeys(replicas) {
			for _, task := range awaitReplicas(w, name, replicas[name]) {
				for _, path := range files[name] {
					if got := fileIn(task, path); got != path {
						t.Errorf("after %s, %s has %q in %s", after, task.Metadata.Name, got, path)
					}
				}
			}
		}
	}
	check("the apply of the last release")
	write(t, filepath.Join(dir, "site/index.html"), "second")
	applyProject(w, file, ofLastRelease)
	worker := w.Tasks("my-shop-worker")[0].Metadata.Name

	w.Terminate()
	w.BinDir = ""
	w.StartAlone()
	w.AwaitReady()
	w.Await("the node has its new release", func() bool { return v1.Supports(new(harness.First[v1.Node](w, "nodes")), v1.FeatureUploads) })
	write(t, filepath.Join(dir, "cups/cupsd.conf"), "second")
	contains(t, "apply", w.Try("apply", "-f", file).Stderr, "volume my-shop-dir-site differs from ./site, and has no record of who has changed what: index.html\n")
	applyProject(w, file, ofLastRelease, "--prune", "--force", "--wait", "--on-conflict=overwrite")
	check("the apply of this release")
	web := awaitReplicas(w, "my-shop-web", 1)[0]
	if got := fileIn(web, "/www/index.html") + " " + fileIn(web, "/etc/cups/cupsd.conf"); got != "second second" {
		t.Errorf("the edited files have %q", got)
	}
	if now := w.Tasks("my-shop-worker")[0].Metadata.Name; now != worker {
		t.Errorf("%s, which has no directory, was replaced by %s", worker, now)
	}

	write(t, filepath.Join(dir, "data/b"), "new")
	applyProject(w, file, ofLastRelease, "--wait")
	check("the first file in a directory")
	if got := fileIn(awaitReplicas(w, "my-shop-db", 1)[0], "/dir/b"); got != "new" {
		t.Errorf("the new file has %q", got)
	}
}

// TestComposeEmptyDirectories checks that the volume of a directory without files gets its owner and mode.
func TestComposeEmptyDirectories(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	write(t, at("kept/.gitkeep"), "")
	if err := errors.Join(os.Mkdir(at("data"), 0o700), os.Chown(at("data"), 1000, 1000),
		os.Chown(at("kept"), 7, 1000), os.Chmod(at("kept"), 0o770),
		os.Mkdir(at("open"), 0o700), os.Chmod(at("open"), 0o777), os.Mkdir(at("late"), 0o755)); err != nil {
		t.Fatal(err)
	}
	const text = `name: shop
services:
  app:
    image: warren.io/hello:1
    user: "1000:1000"
    restart: always
    volumes: [./data:/data, ./kept:/kept, ./open:/open, ./late:/late]
`
	applyProject(w, at("compose.yaml"), text)
	task := w.AwaitTask("shop-app", "runs", ready)
	modes := map[string]string{
		"/data": "drwx------ 1000:1000", "/kept": "drwxrwx--- 7:1000", "/open": "drwxrwxrwx 0:0", "/late": "drwxr-xr-x 0:0",
	}
	checkModes(t, task, modes)

	if err := errors.Join(os.Chown(at("data"), 7, 7), os.Chown(at("late"), 1000, 1000)); err != nil {
		t.Fatal(err)
	}
	applyProject(w, at("compose.yaml"), text, "--wait")
	if now := w.AwaitTask("shop-app", "runs", ready); now.Status.PID != task.Status.PID {
		t.Error("another owner replaces the task")
	}
	if err := syscall.Kill(task.Status.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	task = w.AwaitTask("shop-app", "runs again", func(now v1.Task) bool { return ready(now) && now.Status.PID != task.Status.PID })
	modes["/late"] = "drwxr-xr-x 1000:1000"
	checkModes(t, task, modes)
}
