//go:build e2e

package node

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// TestChangeVerbs changes running services by verbs other than apply, and checks the effect in the tasks.
func TestChangeVerbs(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	before := w.Tasks("web")

	// restart: new tasks with the same content, one by one
	checkResult(t, "restart", w.Try("restart", "service/web", "--wait"), 0, "service/web restarting\n", "service/web: ")
	after := w.CurrentTasks("web")
	if len(after) != 2 {
		t.Fatalf("%d tasks after a restart", len(after))
	}
	for _, task := range after {
		if task.Spec.TemplateHash == before[0].Spec.TemplateHash || !ready(task) {
			t.Errorf("%s is not new: %+v", task.Metadata.Name, task.Status)
		}
		if task.Status.ImageDigest == "" || task.Status.ImageDigest != before[0].Status.ImageDigest {
			t.Errorf("%s has content %q, before it was %q", task.Metadata.Name, task.Status.ImageDigest, before[0].Status.ImageDigest)
		}
		visit(w, task)
	}
	r := w.Feed(service("web", image+"replicas: 2"), "apply", "-f", "-", "--wait")
	checkResult(t, "the file from before is no other restart", r, 0, "service/web unchanged\n", "")
	checkResult(t, "events of the service", w.Try("events", "--for", "service/web"), 0, "gets a successor: the service changed", "")

	// diff names the affected tasks, and is right
	changed := service("web", image+"env: {A: b}")
	r = w.Feed(changed, "diff", "-f", "-")
	checkResult(t, "diff", r, 3, "spec.env[A]", "")
	first, second := after[0].Metadata.Name, after[1].Metadata.Name
	contains(t, "diff", r.Out, "stops           "+second, "replaces        "+first)
	w.Apply(changed, "--wait")
	if now := w.CurrentTasks("web"); len(now) != 1 || now[0].Metadata.Name == first || now[0].Metadata.Name == second {
		t.Errorf("diff announced that %s stops and %s is replaced; now there are %d tasks, %s", second, first, len(now), now[0].Metadata.Name)
	}

	// label, wait, edit
	checkResult(t, "label", w.Try("label", "service/web", "tier=front"), 0, "service/web labelled\n", "")
	checkResult(t, "selected", w.Try("get", "services", "-l", "tier=front", "-o", "jsonpath={.items[*].metadata.name}"), 0, "web\n", "")
	checkResult(t, "a label restarts nothing", w.Try("wait", "service/web", "--for", "condition=Available", "--timeout", "0"), 0, "condition met", "")
	checkResult(t, "not now", w.Try("wait", "service/web", "--for", "jsonpath={.status.ready}=7", "--timeout", "0"), 3, "", ".status.ready is 1")
	r = w.Run("", "env", "EDITOR=sed -i 's/replicas: 1/replicas: 2/'", w.Binary("warrenctl"), "edit", "service/web")
	checkResult(t, "edit", r, 0, "service/web configured\n", "")
	checkResult(t, "wait", w.Try("wait", "service/web", "--for", "jsonpath={.status.ready}=2", "--timeout", "1m"), 0, "service/web condition met\n", "")

	// a service that can never run is reported at once
	r = w.Feed(service("bad", "image: warren.io/hello:1\ncommand: [/nothing]\nrestart: {maxAttempts: 1, delay: 10ms}"), "apply", "-f", "-", "--wait")
	checkResult(t, "what cannot run", r, 3, "service/bad created\n", "service/bad cannot become ready: bad-1-1 is not ready: ")

	checkResult(t, "events of its task", w.Try("events", "--for", "service/bad"), 0, "task/bad-1-1", "")

	// delete --wait: nothing is left
	checkResult(t, "delete", w.Try("delete", "service/web", "service/bad", "--wait"), 0, "service/web deleted\n", "")
	if left := harness.Items[json.RawMessage](w, "tasks"); len(left) > 0 {
		t.Errorf("%d tasks are left", len(left))
	}
}

// TestKioskGuard checks that a directory that lost most of its files does not stop most of the stack, while renamed objects are replaced.
func TestKioskGuard(t *testing.T) {
	t.Parallel()
	w, dir := newKiosk(t)
	write(t, filepath.Join(dir, "c.yaml"), service("gamma", image))
	w.Await("all run", func() bool { return runsExactly(w, "alpha", "beta", "gamma", "byhand") })
	for _, name := range []string{"b.yaml", "c.yaml"} {
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(dir, name+".kept")); err != nil {
			t.Fatal(err)
		}
	}
	w.Await("it says so", func() bool {
		ok, message := w.Check("manifests")
		return !ok && strings.Contains(message, "more than half of the set: 2 of 3") && strings.Contains(message, "--prune --force")
	})
	if !runsExactly(w, "alpha", "beta", "gamma", "byhand") {
		t.Error("the last good state does not run")
	}
	if err := os.Rename(filepath.Join(dir, "b.yaml.kept"), filepath.Join(dir, "b.yaml")); err != nil {
		t.Fatal(err)
	}
	w.Await("one less is no accident", func() bool { return runsExactly(w, "alpha", "beta", "byhand") })
	write(t, filepath.Join(dir, "a.yaml"), service("one", image)+service("two", image))
	if err := os.Remove(filepath.Join(dir, "b.yaml")); err != nil {
		t.Fatal(err)
	}
	w.Await("other names", func() bool { return runsExactly(w, "one", "two", "byhand") })
}
