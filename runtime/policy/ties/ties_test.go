package ties_test

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/ties"
)

// As little as replicas: 1 marks a service as written for a swarm.
func TestComposeModeReleasesNoData(t *testing.T) {
	for _, mode := range []string{v1.ComposeStandalone, v1.ComposeSwarm} {
		svc, task := meta.New[v1.Service]("db"), meta.New[v1.Task]("db-1-1")
		svc.Metadata.Annotate(v1.AnnotationCompose, mode)
		task.Spec.Slot, task.Status.ChangedFiles = 1, true
		task.Spec.Mounts = []v1.Mount{{Path: "/data", HostPath: "/srv/db"}, {Path: "/etc/db", Config: "db", Writable: true}}
		want := ties.Ties{HostPaths: ties.Holds, Uploads: ties.Holds, Root: ties.Ends}
		if got := ties.Of(svc, task); got != want {
			t.Errorf("%s: ties = %+v, want %+v", mode, got, want)
		}
	}
}
