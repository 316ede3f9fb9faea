//go:build e2e

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// startNode makes a host whose node is ready and has the image hello.
func startNode(t *testing.T, flags ...string) *harness.Node {
	t.Helper()
	w := harness.New(t).Add("a")
	w.StartAlone(flags...)
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	return w
}

// service returns the manifest of a service. spec is YAML in flow or block style, indented by two. New tasks count as healthy after a
// second unless spec says otherwise, since most tests have other things to wait for.
func service(name, spec string) string {
	if !strings.Contains(spec, "update:") {
		spec = strings.TrimSpace(spec) + "\nupdate: {minHealthyTime: 1s}"
	}
	spec = strings.ReplaceAll(strings.TrimSpace(spec), "\n", "\n  ")
	return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: Service\nmetadata:\n  name: %s\nspec:\n  %s\n", name, spec)
}

const image = "image: warren.io/hello:1\n"

func ready(t v1.Task) bool { return t.Status.Ready }

// hello is what the demo image says about itself.
type hello struct {
	Service, Task, Node, Hostname, Dir string
	PID, UID, GID                      int
	Args, Env                          []string
}

// visit requests a task's page over the network.
func visit(w *harness.Node, t v1.Task) (h hello) {
	w.T.Helper()
	w.Await("answer of "+t.Metadata.Name, func() bool {
		a := w.Visit("http://" + t.Status.Address + ":8080/?format=json")
		return a.Err == nil && json.Unmarshal([]byte(a.Body), &h) == nil
	})
	return h
}

// checkAlive fails the test unless the task answers and has the same process as before.
func checkAlive(w *harness.Node, t v1.Task) {
	w.T.Helper()
	if got := visit(w, t); got.Task != t.Metadata.Name {
		w.T.Errorf("%s answers at the address of %s", got.Task, t.Metadata.Name)
	}
	if _, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", t.Status.PID)); err != nil {
		w.T.Errorf("process %d of %s is gone", t.Status.PID, t.Metadata.Name)
	}
}

// awaitNoOrphans waits until the machine has nothing of other tasks than these: a shim ends a moment after its task.
func awaitNoOrphans(w *harness.Node, tasks ...string) {
	w.T.Helper()
	w.AwaitSeeing("nothing else is left", func() (string, bool) {
		left, err := w.FindOrphans(tasks...)
		return fmt.Sprint(left, err), err == nil && len(left) == 0
	})
}

// write writes a file and creates its directory.
func write(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, what, text string, words ...string) {
	t.Helper()
	for _, word := range words {
		if !strings.Contains(text, word) {
			t.Errorf("%s lacks %q:\n%s", what, word, text)
		}
	}
}
