package mask

import (
	"bytes"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestViewersSeeNoFormerValues(t *testing.T) {
	template := v1.TaskTemplate{Env: v1.Env{{Name: "A", Value: "hunter2"}}, Args: []string{"hunter2"}}
	revision, ended, running := meta.New[v1.Revision]("revision"), meta.New[v1.Task]("ended"), meta.New[v1.Task]("running")
	revision.Spec.Template, revision.Spec.Cause = template, `spec.args ["a"] -> ["hunter2"]`
	ended.Spec.TaskTemplate, ended.Status.Phase = template, v1.TaskFailed
	running.Spec.TaskTemplate, running.Status.Phase = template, v1.TaskRunning
	for _, o := range []meta.Object{revision, ended, running} {
		seen, _ := meta.Encode(For(v1.RoleViewer, o))
		stored, _ := meta.Encode(For(v1.RoleOperator, o))
		isHidden := !bytes.Contains(seen, []byte("hunter2"))
		if isHidden == (o == running) || isHidden != MayHideFromViewers(o.Key().Kind, stored) || !bytes.Contains(stored, []byte("hunter2")) {
			t.Errorf("a viewer sees %s\nof %s", seen, stored)
		}
	}
}
