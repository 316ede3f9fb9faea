package provenance

import (
	"fmt"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestLaterWriter(t *testing.T) {
	db := meta.New[v1.Service]("db")
	all := Writers{}.With(db, "db:1", Good).With(db, "db:2", Good)
	for i := range 2 * maxWriters {
		all = all.With(db, fmt.Sprint("db:bad", i), "")
	}
	for image, want := range map[string]bool{"db:1": true, "db:2": false, "db:3": false} {
		if w, got := all.After(image); got != want || got && w.Image != "db:2" {
			t.Errorf("after %s: %+v, %t; want %t", image, w, got, want)
		}
	}
	if w, ok := all.With(db, "db:1", "").After("db:1"); ok {
		t.Errorf("db:1 has written last, and %+v counts as later", w)
	}
}

// Otherwise each would write the volume's record in turn, for ever.
func TestWritersSideBySideSettle(t *testing.T) {
	web, worker := meta.New[v1.Service]("web"), meta.New[v1.Service]("worker")
	all := Writers{}.With(web, "app:1", Good).With(worker, "app:2", Good)
	if again := all.With(web, "app:1", Good); !slices.Equal(again, all) {
		t.Errorf("writers = %v, want %v", again, all)
	}
}

func TestKeptDataKnowsItsWriters(t *testing.T) {
	db, n := meta.New[v1.Service]("db"), meta.New[v1.Node]("n1")
	db.Spec.Image, db.Spec.Mounts = "db:1", []v1.Mount{{Path: "/data", Volume: "data"}}
	records := Records{WrittenBy: Writers{}.With(db, "db:1", Good).With(db, "db:2", Good).String()}
	n.Status.Kept = []v1.KeptData{{ID: "data-7", Records: records.Encode()}}
	if w, _ := SiteOf([]meta.Object{n}).LaterWriter(db, func(Writer) bool { return true }); w.Image != "db:2" {
		t.Errorf("the later writer is %+v, want db:2", w)
	}
}
