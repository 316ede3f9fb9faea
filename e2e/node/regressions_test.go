//go:build e2e

package node

import (
	"encoding/json"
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
