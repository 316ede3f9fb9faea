//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestImportAfterApply imports an image after its service was applied, which then does not wait for the next attempt at the registry.
func TestImportAfterApply(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	w.StartAlone()
	w.AwaitReady()
	w.Apply(service("web", image+"replicas: 2"))
	task := w.AwaitTask("web", "says that nobody answers", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	if waited := time.Since(task.Metadata.Created); waited > time.Minute {
		t.Errorf("nothing was said for %v", waited)
	}
	contains(t, "message", task.Status.Message, "pull warren.io/hello:1")
	began := time.Now()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Await("both run", func() bool { return w.Service("web").Status.Ready == 2 })
	if took := time.Since(began); took > 30*time.Second {
		t.Errorf("they run %v after the image came", took)
	}
}

// writeImage writes another image of that name in the format of docker save.
func writeImage(t *testing.T, tag, label string) string {
	t.Helper()
	ref, err := name.NewTag(tag)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "image.tar")
	if err := tarball.WriteToFile(path, ref, helloImage(t, label, "")); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestNewImageOfTheSameName checks that all tasks of a template run one image, even if another was imported under its name meanwhile. The
// next template runs the new one.
func TestNewImageOfTheSameName(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image), "--wait")
	old := w.AwaitTask("web", "runs", ready).Status.ImageDigest
	path := writeImage(t, "warren.io/hello:1", "new")
	contains(t, "import", w.Ctl("image", "import", path), "warren.io/hello:1")
	w.Apply(service("other", image), "--wait")
	fresh := w.AwaitTask("other", "runs", ready).Status.ImageDigest
	if fresh == old {
		t.Error("a new service runs the image that had the name before")
	}
	w.Apply(service("web", image+"replicas: 3"), "--wait", "--timeout", "1m")
	for _, task := range w.CurrentTasks("web") {
		if task.Status.ImageDigest != old {
			t.Errorf("%s runs %s beside %s", task.Metadata.Name, task.Status.ImageDigest, old)
		}
	}
	w.Apply(service("web", image+"replicas: 3\nenv: {A: b}"), "--wait")
	for _, task := range w.CurrentTasks("web") {
		if task.Status.ImageDigest != fresh {
			t.Errorf("%s runs %s, want the new %s", task.Metadata.Name, task.Status.ImageDigest, fresh)
		}
	}
}

// TestBadUpdateStops checks that a failing update costs none of three tasks, and that the next update repairs it.
func TestBadUpdateStops(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 3"), "--wait")
	kept := w.Tasks("web")
	w.Apply(service("web", image+"replicas: 3\nargs: [-exit, \"1\"]\nrestart: {delay: 200ms, maxDelay: 400ms}"))
	w.Await("the new one is a crash loop", func() bool {
		for _, task := range w.CurrentTasks("web") {
			if task.Status.Reason == v1.ReasonCrashLoop && task.Status.Failures > 5 {
				return true
			}
		}
		return false
	})
	for _, task := range kept {
		checkAlive(w, task)
	}
	if st := w.Service("web").Status; st.Updated != 0 || st.Ready != 3 || st.Tasks != 4 {
		t.Errorf("status %+v", st)
	}
	w.Apply(service("web", image+"replicas: 3\nenv: {GOOD: again}"), "--wait")
	for _, task := range w.CurrentTasks("web") {
		visit(w, task)
	}
}

// TestOneEventPerLoop checks that a crash loop yields one event, although the process runs for a moment each time and warren is restarted.
func TestOneEventPerLoop(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("ill", image+`
args: [-fail-after, 150ms]
restart: {delay: 100ms, maxDelay: 300ms, window: 10m}`))
	failures := func(least int) {
		w.AwaitTask("ill", fmt.Sprint(least, " failures"), func(t v1.Task) bool { return t.Status.Failures >= least && t.Status.Reason == v1.ReasonCrashLoop })
	}
	failures(6)
	w.Terminate()
	w.StartAlone()
	w.AwaitReady()
	failures(10)
	if e := w.Events("Task/ill-1-1", "CrashLoop"); len(e) != 1 || e[0].Status.Count != 1 {
		t.Errorf("events: %+v", e)
	}
}

// TestCannotRun checks that a service that can never run says why, and is deleted at once.
func TestCannotRun(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	wants := map[string]string{
		"user":    "nobody-there",
		"command": "/no/such/program",
	}
	w.Apply(service("user", image+"user: nobody-there") + service("command", image+"command: [/no/such/program]") +
		service("pull", "image: 127.0.0.1:1/none:1") + service("loop", image+"args: [-exit, \"1\"]"))
	for name, word := range wants {
		task := w.AwaitTask(name, "is rejected", inPhase(v1.TaskRejected))
		if task.Status.Reason != "InvalidSpec" || !strings.Contains(task.Status.Message, word) || strings.Contains(task.Status.Message, "mount") {
			t.Errorf("%s: %+v", name, task.Status)
		}
		if e := w.Events("Task/"+task.Metadata.Name, "Rejected"); len(e) != 1 || !strings.Contains(e[0].Status.Message, word) {
			t.Errorf("%s: events %+v", name, e)
		}
	}
	w.AwaitTask("pull", "waits for its image", func(t v1.Task) bool { return t.Status.Reason == "ImagePull" })
	began := time.Now()
	w.Ctl("delete", "service/user", "service/command", "service/pull", "service/loop")
	w.Await("all are gone", func() bool {
		return len(harness.Items[json.RawMessage](w, "tasks"))+len(harness.Items[json.RawMessage](w, "services")) == 0
	})
	if took := time.Since(began); took > 30*time.Second {
		t.Errorf("they are gone after %v", took)
	}
	awaitNoOrphans(w)
}

// TestTaskDeletedByHand checks that another task fills the slot.
func TestTaskDeletedByHand(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("web", image+"replicas: 2"), "--wait")
	kept := w.Tasks("web")[1]
	w.Ctl("delete", "task/web-1-1")
	w.Await("another is in its place", func() bool {
		all := w.Tasks("web")
		return len(all) == 2 && ready(all[0]) && all[0].Metadata.Name == "web-1-3"
	})
	checkAlive(w, kept)
	awaitNoOrphans(w, "web-1-3", "web-2-2")
}
