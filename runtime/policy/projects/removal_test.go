package projects

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

// unrecordedStack returns a stack of the team blog as release 0.2.6 stored it.
func unrecordedStack(stack, set string) []meta.Object {
	db := meta.New[v1.Service](stack + "-db")
	db.Metadata.Annotate(v1.AnnotationCompose, "compose")
	db.Spec.DNS.Searches = []string{stack + ".warren"}
	db.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: stack + "-data"}, {Path: "/app", Volume: stack + "-dir"},
		{Path: "/motd", Config: stack + "-motd"}}
	objects := []meta.Object{db, meta.New[v1.Config](stack + "-motd"), meta.New[v1.Volume](stack + "-data"), meta.New[v1.Volume](stack + "-dir")}
	for _, o := range objects {
		o.Meta().Labels = map[string]string{v1.SetLabel: set}
		if o.Key().Kind == v1.VolumeKind.Name && set != stack {
			o.Meta().Annotate("warren.io/compose-project", stack)
		}
	}
	ofImage := meta.New[v1.Volume](stack + "-db-1-x")
	ofImage.Metadata.Annotate(v1.AnnotationImageVolumeOf, db.Metadata.Name)
	objects = append(objects, ofImage)
	for _, o := range objects {
		o.Meta().Annotate(v1.AnnotationProject, "blog")
	}
	return objects
}

func TestRemovalOfUnrecordedStacks(t *testing.T) {
	for way, setOf := range map[string]func(string) string{
		"by apply": func(stack string) string { return stack },
		"by git":   func(string) string { return v1.GitSetPrefix + "blog" },
	} {
		native := meta.New[v1.Volume]("blog-archive")
		native.Metadata.Labels = map[string]string{v1.SetLabel: v1.GitSetPrefix + "blog"}
		native.Metadata.Annotate(v1.AnnotationProject, "blog")
		x := NewIndex(slices.Concat(unrecordedStack("blog", setOf("blog")), unrecordedStack("blog-prod", setOf("blog-prod")), []meta.Object{native}))
		for _, stack := range []string{"blog", "blog-prod"} {
			r := Removal{Index: x, Stack: stack}
			var names []string
			for _, k := range r.Objects() {
				names = append(names, k.Name)
			}
			volumes, _ := r.Volumes()
			for _, v := range volumes {
				names = append(names, v.Metadata.Name)
			}
			if got, want := strings.Join(names, " "), strings.ReplaceAll("S-motd S-db S-data S-db-1-x", "S", stack); got != want {
				t.Errorf("%s: removing %s deletes %s, want %s", way, stack, got, want)
			}
		}
		if got := x.StackOf(native); got != "blog" {
			t.Errorf("%s: what the team's source has beside its stacks counts to %q, want blog", way, got)
		}
	}
}

func TestUnrecordedDirectoriesOfLongProjects(t *testing.T) {
	for length := 1; length <= meta.MaxName; length++ {
		r := Removal{Stack: strings.Repeat("p", length)}
		for _, suffix := range []string{"-dir", "-dir-state-of-the-shop"} {
			if name := composename.Shorten(r.Stack+suffix, meta.MaxName); !r.IsDirectory(name, composename.Origin{}) {
				t.Errorf("down -v would delete %s", name)
			}
		}
	}
}
