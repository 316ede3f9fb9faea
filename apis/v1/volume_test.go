package v1

import (
	"maps"
	"testing"

	"warren.io/warren/apis/meta"
)

func TestVolumeFields(t *testing.T) {
	for want, change := range map[string]func(*VolumeSpec){
		"": func(s *VolumeSpec) { s.Node, s.Adopt = "n1", "my-db.2-17" },
		"spec.node: is required with adopt: the node that holds the data": func(s *VolumeSpec) { s.Adopt = "db-17" },
		`spec.adopt: "../db-17" is not the data of a deleted volume, which has a name like db-17`: func(s *VolumeSpec) {
			s.Node, s.Adopt = "n1", "../db-17"
		},
	} {
		v := meta.New[Volume]("db")
		change(&v.Spec)
		v.SetDefaults()
		var p meta.Problems
		if v.Validate(&p); p.Error() != want && p.Err() != nil || p.Err() == nil && want != "" {
			t.Errorf("%q, want %q", p.Error(), want)
		}
	}
}

// What people write may move data, and never replaces it.
func TestVolumeFixed(t *testing.T) {
	old := meta.New[Volume]("db")
	old.Spec.Access, old.Status.Node, old.Status.Made = ManyWriters, "n1", true
	for _, c := range []struct {
		change func(*Volume)
		wrong  bool
	}{
		{func(v *Volume) { v.Spec.Node = "n1" }, false},
		{func(v *Volume) { v.Spec.Node = "n2" }, false},
		{func(v *Volume) { v.Spec.Adopt = "db-17" }, true},
		{func(v *Volume) { v.Spec.Size = 1 << 30 }, false},
		{func(v *Volume) { v.Spec.Access = SingleWriter }, true},
		{func(v *Volume) { v.Spec.Access, v.Status.Node = SingleWriter, "" }, true},
	} {
		now := meta.CloneOf(old)
		c.change(now)
		var p meta.Problems
		if volumeFixed(old, now, &p); (p.Err() != nil) != c.wrong {
			t.Errorf("%+v: %v", now.Spec, p.Err())
		}
	}
	old.Spec.Access = SingleWriter
	now := meta.CloneOf(old)
	now.Spec.Access = ManyWriters
	var p meta.Problems
	if volumeFixed(old, now, &p); p.Err() != nil {
		t.Errorf("more writers: %v", p.Err())
	}
	old.Status, old.Spec.Access = VolumeStatus{}, ManyWriters
	now.Spec.Access = SingleWriter
	if volumeFixed(old, now, &p); p.Err() != nil {
		t.Errorf("nobody has used it: %v", p.Err())
	}
}

func TestVolumesOfTemplate(t *testing.T) {
	x := TaskTemplate{Mounts: []Mount{{Path: "/a", Volume: "a", ReadOnly: true}, {Path: "/b", Volume: "b", ReadOnly: true}, {Path: "/c", Volume: "b"}, {Path: "/d", Secret: "s"}}}
	if got := x.Volumes(); !maps.Equal(got, map[string]bool{"a": false, "b": true}) {
		t.Errorf("%v", got)
	}
}

func TestKeptData(t *testing.T) {
	v := meta.New[Volume]("db")
	v.SetDefaults()
	v.Metadata.UID, v.Status = 17, VolumeStatus{Made: true, Path: "/var/lib/warren/volumes/db-17/data"}
	if got := RetainedPath(v); got != "/var/lib/warren/volumes/kept/db-17" {
		t.Error(got)
	}
	if v.Spec.Retain = RetainDelete; RetainedPath(v) != "" {
		t.Error("what is removed is not kept")
	}
}
