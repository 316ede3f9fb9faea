//go:build e2e

package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// TestHostPath checks that tasks may mount only the paths that the node allows, and who may take over their data.
func TestHostPath(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write(t, dir+"/shared/file", "of the machine")
	w := startNode(t, "--allow-host-path", filepath.Join(dir, "shared"))
	w.Apply(service("right", image+"mounts: [{path: /data, hostPath: "+dir+"/shared}]") +
		service("wrong", image+"mounts: [{path: /data, hostPath: "+dir+"}]"))
	task := w.AwaitTask("right", "runs", ready)
	w.Ctl("cp", task.Metadata.Name+":/data/file", dir+"/copy")
	if data, err := os.ReadFile(dir + "/copy"); err != nil || string(data) != "of the machine" {
		t.Errorf("%q %v", data, err)
	}
	contains(t, "description", w.Ctl("describe", "task/"+task.Metadata.Name), "/data: "+dir+"/shared of the node")
	pending := w.AwaitTask("wrong", "is pending", func(t v1.Task) bool { return len(t.Status.Pending) > 0 })
	if want := "node n1 does not allow hostPath " + dir + "; add --allow-host-path " + dir + " to warren run there"; !strings.Contains(v1.TaskProblem(&pending), want) {
		t.Errorf("%q, want %q", v1.TaskProblem(&pending), want)
	}

	// Neither a renamed service nor an earlier image gets at the data unasked.
	mounts, renamed := "mounts: [{path: /data, hostPath: "+dir+"/shared}]", t.TempDir()+"/renamed.yaml"
	write(t, renamed, service("renamed", image+"env: {LOG: debug}\n"+mounts))
	contains(t, "a rename", w.Try("apply", "-f", renamed).Stderr, "first run: warrenctl delete service/right")
	w.Ctl("image", "tag", "warren.io/hello:1", "warren.io/hello:2")
	const fast = "\nupdate: {minHealthyTime: 0s}"
	w.Apply(service("right", image+mounts+fast), "--wait")
	w.Apply(service("right", "image: warren.io/hello:2\n"+mounts+fast), "--wait")
	if r := w.Try("rollout", "undo", "service/right"); r.Code != 1 || !strings.Contains(r.Stderr, "of which there is no snapshot") {
		t.Errorf("an undo exits with %d: %s", r.Code, r.Stderr)
	}
	w.Ctl("rollout", "undo", "service/right", "--to", "1")
}
