package provenance

import (
	"fmt"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func exists(Writer) bool { return true }

func TestLaterWriter(t *testing.T) {
	db := meta.New[v1.Service]("db")
	all := Writers{}.With(db, "db:1", Good, exists).With(db, "db:2", Good, exists)
	for i := range 2 * maxWriters {
		all = all.With(db, fmt.Sprint("db:bad", i), "", exists)
	}
	for image, want := range map[string]bool{"db:1": true, "db:2": false, "db:3": false} {
		if w, got := all.After(image); got != want || got && w.Image != "db:2" {
			t.Errorf("after %s: %+v, %t; want %t", image, w, got, want)
		}
	}
	if w, ok := all.With(db, "db:1", "", exists).After("db:1"); ok {
		t.Errorf("db:1 has written last, and %+v counts as later", w)
	}
}

// Otherwise each would write the volume's record in turn, for ever.
func TestWritersSideBySideSettle(t *testing.T) {
	web, worker := meta.New[v1.Service]("web"), meta.New[v1.Service]("worker")
	all := Writers{}.With(web, "app:1", Good, exists).With(worker, "app:2", Good, exists)
	if again := all.With(web, "app:1", Good, exists); !slices.Equal(again, all) {
		t.Errorf("writers = %v, want %v", again, all)
	}
}

func TestManyWritersSettle(t *testing.T) {
	for _, count := range []int{2, 9, maxWriters, maxWriters + 3} {
		var all Writers
		serviceOf := func(i int) *v1.Service { return meta.New[v1.Service](fmt.Sprint("s", i)) }
		for release := range maxVersions + 2 {
			for _, state := range []State{"", Ready, Good} {
				image := fmt.Sprint("app:", release)
				for i := range count {
					all = all.With(serviceOf(i), image, state, exists)
				}
				for i := range count {
					if again := all.With(serviceOf(i), image, state, exists); !slices.Equal(again, all) {
						t.Fatalf("%d services, %s: s%d changes %v to %v", count, image, i, all, again)
					}
					if last := all.LastOf(serviceOf(i)); i < maxWriters && last.Image != image {
						t.Fatalf("%d services, %s: the last entry of s%d is %+v", count, image, i, last)
					}
				}
			}
		}
		if want := min(count*maxVersions, maxWriters); len(all) != want {
			t.Errorf("%d services have %d entries, want %d", count, len(all), want)
		}
		next, isGone := meta.New[v1.Service]("next"), func(Writer) bool { return false }
		if all = all.With(next, "app:1", "", isGone); all.LastOf(next).Image == "" || len(all) > maxWriters {
			t.Errorf("after %d services that are gone, the writers are %v", count, all)
		}
	}
}

func TestKeptDataKnowsItsWriters(t *testing.T) {
	db, n := meta.New[v1.Service]("db"), meta.New[v1.Node]("n1")
	db.Spec.Image, db.Spec.Mounts = "db:1", []v1.Mount{{Path: "/data", Volume: "data"}}
	records := Records{WrittenBy: Writers{}.With(db, "db:1", Good, exists).With(db, "db:2", Good, exists).String()}
	n.Status.Kept = []v1.KeptData{{ID: "data-7", Records: records.Encode()}}
	if w, _ := SiteOf([]meta.Object{n}).LaterWriter(db, func(Writer) bool { return true }); w.Image != "db:2" {
		t.Errorf("the later writer is %+v, want db:2", w)
	}
}
