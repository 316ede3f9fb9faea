package v1

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
)

func TestSources(t *testing.T) {
	for source, want := range map[string]string{"nas:/a/b": "nas", "[fd00::1]:/a": "fd00::1", "nas": "", ":/a": "", "": ""} {
		if got := ServerOf(DriverNFS, source); got != want {
			t.Errorf("%s: %q", source, got)
		}
	}
	for source, want := range map[string]string{"//nas/media": "nas", "//nas/media/films": "nas", "//nas": "", "//nas/": "", "nas/media": "", "": ""} {
		if got := ServerOf(DriverCIFS, source); got != want {
			t.Errorf("%s: %q", source, got)
		}
	}
}

func TestSharedFields(t *testing.T) {
	for _, c := range []struct {
		change func(*VolumeSpec)
		wrong  string // "" if it is right
	}{
		{func(*VolumeSpec) {}, ""},
		{func(s *VolumeSpec) { s.Path, s.Options = "films/new", "noatime,vers=4.1" }, ""},
		{func(s *VolumeSpec) { s.Driver, s.Source, s.Credentials = DriverCIFS, "//nas/media", "nas" }, ""},
		{func(s *VolumeSpec) { s.Source = "//nas/media" }, `spec.source: "//nas/media" is not a valid location on a server; write server:/path`},
		{func(s *VolumeSpec) { s.Path = "../etc" }, "spec.path: "},
		{func(s *VolumeSpec) { s.Credentials = "nas" }, "spec.credentials: only has an effect with driver CIFS"},
		{func(s *VolumeSpec) { s.Options = "vers=3.0,password=x" }, "spec.options: password would not be secret here"},
		{func(s *VolumeSpec) { s.Node = "n1" }, "spec.node: only has an effect with driver Local"},
		{func(s *VolumeSpec) { s.Adopt = "db-17" }, "spec.adopt: only has an effect with driver Local"},
		{func(s *VolumeSpec) { s.Size = 1 }, "spec.size: only has an effect with driver Local"},
		{func(s *VolumeSpec) { s.Retain = RetainDelete }, "spec.retain: only has an effect with driver Local"},
		{func(s *VolumeSpec) { s.Snapshots.Every = meta.Duration(time.Hour) }, "spec.snapshots: only has an effect with driver Local"},
		{func(s *VolumeSpec) { s.Backup.Node = "n2" }, "spec.backup: only has an effect with driver Local"},
		{func(s *VolumeSpec) { s.Access = "" }, ""},
		{func(s *VolumeSpec) { s.Driver = "" }, "spec.source: only has an effect with driver NFS and CIFS"},
	} {
		v := meta.New[Volume]("media")
		v.Spec = VolumeSpec{Driver: DriverNFS, Access: ManyWriters, Source: "nas:/media"}
		c.change(&v.Spec)
		v.SetDefaults()
		var p meta.Problems
		if v.Validate(&p); (p.Err() == nil) != (c.wrong == "") || p.Err() != nil && !strings.Contains(p.Error(), c.wrong) {
			t.Errorf("%+v: %s, want %q", v.Spec, p.Error(), c.wrong)
		}
	}
}
