package get

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/store"
)

func TestFitRow(t *testing.T) {
	widths := []int{4, 8, 3}
	for want, cells := range map[string][]string{
		"a      b          c":   {"a", "b", "c"},
		"a      -          -":   {"a", "", ""},
		"too-long  b       c":   {"too-long", "b", "c"},
		"much-too-long  bcd  e": {"much-too-long", "bcd", "e"},
	} {
		if got := fitRow(cells, widths); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A write that changes no column prints no row, although the age has changed since the last one.
func TestWatchIgnoresAge(t *testing.T) {
	var out strings.Builder
	now := ctltest.Noon
	w := &tableWatch{p: &ctl.Program{Out: &out, Now: func() time.Time { return now }},
		q:      &query{kinds: []*meta.Kind{v1.TaskKind}, noHeaders: true},
		widths: map[string][]int{}, shown: map[meta.Key]shownRow{}}
	x := meta.New[v1.Task]("web-1-1")
	x.Metadata.Created = ctltest.Noon
	_ = w.printAll([]meta.Object{x})
	for _, change := range []func(*v1.TaskStatus){
		func(s *v1.TaskStatus) { s.PID = 7 },
		func(s *v1.TaskStatus) { s.Phase = v1.TaskRunning },
		func(s *v1.TaskStatus) { s.Released = true },
	} {
		x, now = meta.CloneOf(x), now.Add(5*time.Second)
		change(&x.Status)
		_ = w.printChanges([]store.Change{{Key: x.Key(), Object: x}})
	}
	if got, want := strings.Join(strings.Fields(out.String()), " "), "web-1-1 Pending 0 - - 0s web-1-1 Running 0 - - 10s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
