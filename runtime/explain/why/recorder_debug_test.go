package why

import (
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestDebugIsRecorded(t *testing.T) {
	var got []string
	note := func(c UserChange) { got = append(got, c.Verb+" "+c.Key.String()) }
	s := Recorder{Trace: &control.Trace{}, Now: time.Now, OnChange: note}.Wrap(memstore.New())
	job := func(name string, target *v1.DebugTarget) store.Op {
		j := meta.New[v1.Job](name)
		j.Spec.Debug = target
		return store.CreateOp(j)
	}
	_, err := s.Commit(store.WithAuthor(t.Context(), "anna"),
		job("a", nil), job("b", &v1.DebugTarget{Node: "n1", Task: "web-1-1"}), job("c", &v1.DebugTarget{Node: "n1"}))
	want := []string{"created Job/a", "created Job/b", "created Job/c", "asked to debug Task/web-1-1", "asked to debug Node/n1"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("changes = %q, %v; want %q", got, err, want)
	}
}
