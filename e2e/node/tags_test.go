//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestTagMeansOneThing follows one tag through restart, delete and apply, the policies, a pull, an outage of the registry and an import.
func TestTagMeansOneThing(t *testing.T) {
	t.Parallel()
	const image = registryAddress + "/hello:1"
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	w.StartAlone()
	w.AwaitReady()
	web := service("web", imageLine("hello:1")+"update: {minHealthyTime: 0s}")
	push := func(label string) string { return s.push("hello:1", helloImage(t, label, "")) }
	last := int64(0)
	runs := func(what, digest string) {
		t.Helper()
		task := w.AwaitTask("web", what, func(x v1.Task) bool { return x.Metadata.UID > last && x.Status.Ready })
		if last = task.Metadata.UID; task.Status.ImageDigest != digest {
			t.Fatalf("%s: it runs %s, want %s", what, task.Status.ImageDigest, digest)
		}
		w.Await("the old task is gone", func() bool { return len(harness.Items[json.RawMessage](w, "tasks")) == 1 })
	}

	digest := push("1")
	w.Apply(web)
	runs("new", digest)
	digest = push("2")
	w.Ctl("restart", "service/web")
	runs("after a restart", digest)
	digest = push("3")
	w.Ctl("delete", "service/web")
	w.Apply(web)
	runs("after delete and apply", digest)
	digest = push("4")
	w.Apply(web, "--pull")
	runs("after apply --pull", digest)

	s.close()
	warning := w.Try("restart", "service/web", "--wait").Must().Stderr
	contains(t, "restart without the registry", warning, "is taken from the cache")
	runs("without the registry", digest)
	s.open()

	push("5")
	w.Ctl("annotate", "service/web", v1.AnnotationPullPolicy+"=IfNotPresent")
	requests := s.requests.Load()
	w.Ctl("restart", "service/web")
	runs("with IfNotPresent", digest)

	w.Ctl("image", "import", "--name", image, artifacts.HelloTar)
	own, err := artifacts.HelloImage(t).Digest()
	if err != nil {
		t.Fatal(err)
	}
	w.Apply(web, "--pull")
	runs("after an import", own.String())
	if n := s.requests.Load() - requests; n != 0 {
		t.Errorf("%d needless requests to the registry", n)
	}
}

// TestNewContentIsReported moves a tag, changes a Secret, and then edits the service.
func TestNewContentIsReported(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	s := newRegistry(w)
	w.StartAlone()
	w.AwaitReady()
	file := t.TempDir() + "/web.yaml"
	run := func(verb, password, level string, flags ...string) string {
		write(t, file, service("web", imageLine("hello:1")+"update: {minHealthyTime: 0s}\nenv: {LEVEL: "+level+", KEY: {secret: db, key: password}}")+
			"\n---\n{apiVersion: warren.io/v1, kind: Secret, metadata: {name: db}, spec: {stringData: {password: "+password+"}}}\n")
		r := w.Try(append([]string{verb, "-f", file}, flags...)...)
		if !r.OK() && verb != "diff" {
			t.Fatal(r)
		}
		return r.Text()
	}
	old := s.push("hello:1", helloImage(t, "16", ""))
	run("apply", "one", "info", "--wait")
	first := w.AwaitTask("web", "runs", ready)
	moved := s.push("hello:1", helloImage(t, "17", ""))

	run("apply", "two", "info", "--wait")
	second := w.AwaitTask("web", "has the new Secret", func(x v1.Task) bool { return x.Metadata.UID > first.Metadata.UID && x.Status.Ready })
	if second.Status.ImageDigest != old {
		t.Errorf("with another Secret it runs %s, want %s", second.Status.ImageDigest, old)
	}

	want := fmt.Sprintf("hello:1 changes from %.19s to %.19s because the tag has moved in its registry", old, moved)
	contains(t, "diff", run("diff", "two", "debug"), want)
	contains(t, "apply", run("apply", "two", "debug", "--wait"), want)
	contains(t, "events", w.Ctl("events", "--for", "service/web"), want)
	contains(t, "history", w.Ctl("rollout", "history", "service/web"), want)
	contains(t, "why", w.Ctl("why", "service/web"), fmt.Sprintf("hello:1: %.19s instead of %.19s", moved, old))

	s.close()
	contains(t, "diff without the registry", run("diff", "two", "warn"), fmt.Sprintf("hello:1 may change from %.19s", moved))
}
