package manifest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// scratch returns a volume whose data is deleted with it.
func scratch(name string, spec v1.VolumeSpec) *v1.Volume {
	v := meta.New[v1.Volume](name)
	v.Spec = spec
	v.Spec.Retain = v1.RetainDelete
	v.SetDefaults()
	return v
}

// withVolumes returns a store with the set site: web, db, and rows for each slot. rows-1 was created for a slot, and rows-2 is in the set.
// All volumes but rows have data.
func withVolumes(t *testing.T) (*memstore.Store, store.Store) {
	t.Helper()
	mem := memstore.New(scratch("rows-1", v1.VolumeSpec{SlotOf: "rows"}), scratch("other", v1.VolumeSpec{}))
	st := store.Admit(mem, v1.Kinds, time.Now)
	apply(t, st, Options{Set: "site"}, service("web"), scratch("db", v1.VolumeSpec{}), scratch("rows", v1.VolumeSpec{PerSlot: true}),
		scratch("rows-2", v1.VolumeSpec{SlotOf: "rows"}))
	for _, v := range volumes(t, mem) {
		if v = meta.CloneOf(v); !v.Spec.PerSlot {
			v.Metadata.Finalizers, v.Status = []string{"agent/volumes"}, v1.VolumeStatus{Node: "n1", Made: true}
			if _, err := mem.Commit(t.Context(), store.UpdateOp(v)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return mem, st
}

func volumes(t *testing.T, st store.Store) (out []*v1.Volume) {
	t.Helper()
	all, _, err := st.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range all {
		if v, ok := o.(*v1.Volume); ok {
			out = append(out, v)
		}
	}
	return out
}

// retains returns what the agents see: "-db:Keep other:Delete", with a minus for a deleted volume.
func retains(t *testing.T, st store.Store) string {
	t.Helper()
	var out []string
	for _, v := range volumes(t, st) {
		out = append(out, fmt.Sprintf("%s%s:%s", map[bool]string{false: "-"}[v.Metadata.Deleted.IsZero()], v.Metadata.Name, v.Spec.Retain))
	}
	return strings.Join(out, " ")
}

func TestPruneKeepsData(t *testing.T) {
	db, rows := scratch("db", v1.VolumeSpec{}), scratch("rows", v1.VolumeSpec{PerSlot: true})
	slot, moved := scratch("rows-2", v1.VolumeSpec{SlotOf: "rows"}), scratch("rows-2", v1.VolumeSpec{SlotOf: "rows", Node: "n2"})
	for name, c := range map[string]struct {
		keep bool
		stay []meta.Object
		want string
	}{
		"by a user":            {false, nil, "-db:Delete other:Delete rows-1:Delete -rows-2:Delete"},
		"all volumes":          {true, nil, "-db:Keep other:Delete rows-1:Keep -rows-2:Keep"},
		"none":                 {true, []meta.Object{db, rows, slot}, "db:Delete other:Delete rows:Delete rows-1:Delete rows-2:Delete"},
		"the volume of a slot": {true, []meta.Object{db, rows}, "db:Delete other:Delete rows:Delete rows-1:Delete -rows-2:Keep"},
		"its owner":            {true, []meta.Object{db, slot}, "db:Delete other:Delete rows-1:Keep rows-2:Keep"},
		"with a change":        {true, []meta.Object{db, moved}, "db:Delete other:Delete rows-1:Keep rows-2:Keep"},
	} {
		t.Run(name, func(t *testing.T) {
			mem, st := withVolumes(t)
			_, before, _ := mem.List(t.Context())
			apply(t, st, Options{Set: "site", Prune: true, Guard: GuardNone, KeepData: c.keep}, append(c.stay, service("web"))...)
			if got := retains(t, mem); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
			if _, after, _ := mem.List(t.Context()); after > before+1 {
				t.Errorf("%d commits", after-before)
			}
		})
	}
}

func TestRefusedPruneLeavesRetain(t *testing.T) {
	mem, st := withVolumes(t)
	before := retains(t, mem)
	user := service("web", func(s *v1.Service) { s.Spec.Mounts = []v1.Mount{{Volume: "db", Path: "/data"}} })
	_, err := Apply(t.Context(), st, []meta.Object{user}, Options{Set: "site", Prune: true, Guard: GuardNone, KeepData: true})
	if got := retains(t, mem); !errors.Is(err, store.ErrForbidden) || got != before {
		t.Errorf("%v; the volumes are %s", err, got)
	}
}

func TestPrivateValuesDoNotCountForTheGuard(t *testing.T) {
	st := store.Admit(memstore.New(), v1.Kinds, time.Now)
	apply(t, st, Options{Set: "site"}, service("web"), service("db"), meta.New[v1.Secret]("db-private.env"))
	apply(t, st, Options{Set: "site", Prune: true}, service("web"))
}
