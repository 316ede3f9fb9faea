package site

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestProjectsOfATechnician(t *testing.T) {
	for project, want := range map[string]string{"blog,shop": "blog shop", v1.AllProjects: ""} {
		tom, mem := meta.New[v1.User]("tom"), memstore.New()
		tom.Spec = v1.UserSpec{Role: v1.RoleTechnician, Project: project}
		if _, err := mem.Commit(t.Context(), store.CreateOp(tom)); err != nil {
			t.Fatal(err)
		}
		got := technicianOf(t.Context(), mem, rpc.Identity{Name: "tom", Role: string(v1.RoleTechnician)})
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q", project, got)
		}
	}
}
