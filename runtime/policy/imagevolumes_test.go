package policy

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestNeedsImageVolumes(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*v1.Task)
		manager string
		want    bool
	}{
		"new":                     {func(*v1.Task) {}, meta.Release, true},
		"beside an older manager": {func(*v1.Task) {}, "0.2.6", false},
		"has run without":         {func(x *v1.Task) { x.Status.StartedAt = time.Unix(1, 0) }, meta.Release, false},
		"of a job":                {func(x *v1.Task) { x.Metadata.Owner.Kind = v1.JobKind.Name }, meta.Release, false},
		"from Kubernetes":         {func(x *v1.Task) { x.Metadata.Annotate(v1.AnnotationKubernetes, "true") }, meta.Release, false},
		"from Compose":            {func(x *v1.Task) { x.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeSwarm) }, "0.2.6", true},
	} {
		task, manager := meta.New[v1.Task]("db-1-1"), meta.New[v1.Node]("m")
		task.Metadata.Owner = meta.OwnerOf(meta.New[v1.Service]("db"))
		manager.Status.Role, manager.Status.Version, manager.Status.Features = v1.RoleManager, c.manager, v1.AnnouncedFeatures(c.manager)
		c.change(task)
		if got := NeedsImageVolumes(task, func() []*v1.Node { return []*v1.Node{manager} }); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
