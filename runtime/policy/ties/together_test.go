package ties

import (
	"maps"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestWrittenBeside(t *testing.T) {
	task := func(mounts ...v1.Mount) *v1.Task {
		one := meta.New[v1.Task]("db")
		one.Spec.Mounts = mounts
		return one
	}
	ended := task(v1.Mount{Volume: "data"}, v1.Mount{Volume: "former"})
	ended.Status.Phase = v1.TaskFailed
	got := WrittenBeside([]*v1.Task{ended, task(v1.Mount{Volume: "logs"}),
		task(v1.Mount{Volume: "data"}, v1.Mount{Volume: "wal"}, v1.Mount{Volume: "seed", ReadOnly: true})})
	if want := map[string][]string{"data": {"wal"}, "wal": {"data"}, "logs": nil}; !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTogether(t *testing.T) {
	volume := func(name, node string, with Companions) *v1.Volume {
		v := meta.New[v1.Volume](name)
		v.Metadata.Annotate(AnnotationWrittenWith, with.String())
		v.Status.Node, v.Status.Made = node, true
		return v
	}
	get := Among([]*v1.Volume{
		volume("data", "n1", Companions{"db": {"away", "deleted", "wal"}}),
		volume("wal", "n1", Companions{"db": {"data"}, "archiver": {"archive"}}),
		volume("archive", "n1", Companions{"archiver": {"wal"}}),
		volume("away", "n2", Companions{"db": {"data"}}),
		volume("dropped", "n1", Companions{"db": {"data"}}),
	})
	for name, want := range map[string][]string{
		"data": {"archive", "data", "wal"}, "archive": {"archive", "data", "wal"}, "away": {"away"}, "dropped": {"dropped"},
	} {
		v, _ := get(name)
		var got []string
		for _, other := range Together(v, get) {
			got = append(got, other.Metadata.Name)
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %s: %v, want %v", name, got, want)
		}
	}
}
