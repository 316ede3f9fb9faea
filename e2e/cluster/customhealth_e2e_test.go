//go:build e2e

package cluster

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/store"
)

func TestCustomObjectWhoseControllerIsGone(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.StartCluster()
	says := func(command, want string) {
		t.Helper()
		if got := m.Ctl(strings.Fields(command)...); !strings.Contains(got, want) || strings.Contains(got, "Camera.front") {
			t.Errorf("%s: got %q, want %q in it, and no stored name", command, got, want)
		}
	}
	m.Apply(yamlObject("CustomResourceDefinition", "camera", "kind: Camera, schema: {type: object}"))
	m.Apply("{apiVersion: custom.warren.io/v1, kind: Camera, metadata: {name: front}}")

	api := m.Store()
	defer api.Close()
	o, err := api.Get(t.Context(), meta.CustomKey("Camera", "front"))
	if err != nil {
		t.Fatal(err)
	}
	camera := o.(*v1.CustomResource)
	offline := meta.Condition{Type: v1.ConditionReady, Status: meta.False, Reason: "Offline", Message: "no signal"}
	camera.Status.Conditions = camera.Status.Conditions.With(offline, time.Now())
	camera.Metadata.Finalizers = []string{"recorder"}
	_, err = api.Commit(store.WithController(t.Context(), "recorder"), store.UpdateOp(camera))
	if err != nil {
		t.Fatal(err)
	}

	says("label camera/front door=main", "camera/front labelled")
	says("why camera/front", "no signal")
	says("audit --for camera/front", "camera/front")
	says("delete camera/front", "camera/front deleted")
	says("describe camera/front", "waiting for recorder")
	says("delete crd/camera", "deleted")
	says("why camera/front", "warrenctl delete camera/front --remove-finalizers")
	says("delete camera/front --remove-finalizers --dry-run", "(dry run)")
	says("get all", "camera/front")
	says("delete camera/front --remove-finalizers --wait", "camera/front deleted")
}
