//go:build e2e

package node

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func TestRemovedSettingsAreReported(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	grant := []string{"cluster", "set", "allow-host-path=" + dir, "device=scanner=/dev/loop4"}
	w.Ctl(grant...)
	w.Apply(service("till", image+"devices: [{class: scanner}]\nmounts: [{hostPath: "+dir+", path: /shop}]"))
	till := w.AwaitTask("till", "runs", ready)
	awaitWhy(w, "service/till", "is healthy")

	lacksPath, lacksDevice := "node n1 does not allow hostPath "+dir, "node n1 lacks a device scanner"
	contains(t, "the warning", w.Try("cluster", "unset", "allow-host-path").Stderr, "service/till cannot start again: "+lacksPath)
	contains(t, "the warning", w.Try("cluster", "unset", "device").Stderr, "service/till cannot start again: "+lacksDevice)
	awaitWhy(w, "service/till", "is degraded: it cannot start again", lacksPath)
	w.AwaitOutput(regexp.QuoteMeta(lacksDevice), "why", "service/till")
	checkAlive(w, till)

	t.Log("it stays down after a reboot, until the settings are back")
	w.CutPower()
	w.StartAlone()
	awaitWhy(w, "service/till", "0 of 1 task ready", "scanner") // a start fails at the first thing that it lacks
	contains(t, "why", w.Try("why", "service/till").Out, lacksPath)
	w.Ctl(grant...)
	w.AwaitTask("till", "runs again", func(t v1.Task) bool { return ready(t) && t.Status.Restarts > 0 })
}

func TestObjectsAreDeletedBeforeTheirController(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), t.TempDir()
	all, rest := filepath.Join(dir, "all.yaml"), filepath.Join(dir, "rest.yaml")
	const (
		definition = "{apiVersion: warren.io/v1, kind: CustomResourceDefinition, metadata: {name: camera}, " +
			"spec: {kind: Camera, schema: {type: object}}}"
		camera = "{apiVersion: custom.warren.io/v1, kind: Camera, metadata: {name: front}}"
	)
	write(t, all, strings.Join([]string{definition, camera, service("recorder", image+"apiSocket: true")}, "\n---\n"))
	write(t, rest, "{apiVersion: warren.io/v1, kind: Cluster, metadata: {name: warren}, spec: {}}")
	key, ctx := meta.CustomKey("Camera", "front"), store.WithController(t.Context(), "recorder")

	for _, removal := range [][]string{{"delete", "-f", all}, {"apply", "-f", rest, "--set", "site", "--prune", "--force"}} {
		w.Ctl("cluster", "set", "api-write=recorder:Camera")
		w.Ctl("apply", "-f", all, "--set", "site")
		// The test acts as the controller, through the socket of its task.
		task := w.AwaitTask("recorder", "runs", ready)
		api, err := client.Dial("unix://"+(&fieldCheck{T: t, w: w, task: task}).path(v1.APISocketPath), client.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer api.Close()
		o, err := api.Get(ctx, key)
		if err == nil {
			o.Meta().Finalizers = []string{"recorder"}
			_, err = api.Commit(ctx, store.UpdateOp(o))
		}
		if err != nil {
			t.Fatal(err)
		}

		done := make(chan string, 1)
		go func() { done <- w.Try(removal...).Stderr }()
		w.Await("the controller sees the deletion", func() bool {
			o, err = api.Get(ctx, key)
			return err == nil && !o.Meta().Deleted.IsZero()
		})
		if _, err := api.Commit(ctx, store.DeleteOp(o)); err != nil {
			t.Fatalf("%s: the controller cannot remove its finalizer: %v", removal[0], err)
		}
		contains(t, "the note", <-done, "for the controller to clean up after camera/front")
		w.Await("the controller is gone", func() bool { return len(w.Tasks("recorder")) == 0 })
		if left := w.Ctl("get", "customresources,crds", "-o", "name"); left != "" {
			t.Errorf("%s has left %q", removal[0], left)
		}
	}
}
