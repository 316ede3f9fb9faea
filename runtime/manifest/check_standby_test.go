package manifest

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestWhatCannotFollowToTheStandby(t *testing.T) {
	mounting := func(m v1.Mount) func(*v1.ServiceSpec) {
		return func(s *v1.ServiceSpec) { s.Mounts = append(s.Mounts, m) }
	}
	for name, c := range map[string]struct {
		change func(*v1.ServiceSpec)
		want   string
	}{
		"nothing":             {func(*v1.ServiceSpec) {}, ""},
		"read-only host path": {mounting(v1.Mount{Path: "/a", HostPath: "/srv/a", ReadOnly: true}), ""},
		"host path":           {mounting(v1.Mount{Path: "/a", HostPath: "/srv/a"}), "stays with the host paths"},
		"upload":              {mounting(v1.Mount{Path: "/a", Config: "a", Writable: true}), "uploaded files does not follow"},
		"second volume":       {mounting(v1.Mount{Path: "/a", Volume: "log"}), "volume log has no standby"},
		"constraint":          {func(s *v1.ServiceSpec) { s.Placement.Constraints = []string{"node.name == a"} }, "node b does not have"},
		"LAN":                 {func(s *v1.ServiceSpec) { s.LAN = []v1.LANInterface{{Address: "192.0.2.5/24", Parent: "usb0"}} }, "link usb0"},
	} {
		svc, db := meta.New[v1.Service]("db"), meta.New[v1.Volume]("db")
		db.Spec.Standby.Every = meta.Duration(time.Minute)
		svc.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "db"}}
		c.change(&svc.Spec)
		stored := map[*meta.Kind][]meta.Object{
			v1.ServiceKind: {svc}, v1.VolumeKind: {meta.New[v1.Volume]("log")},
			v1.NodeKind: {meta.New[v1.Node]("a"), meta.New[v1.Node]("b")},
		}
		plan := Plan{Steps: []Step{{Key: db.Key(), Action: Created, To: db}}}
		checked := newChecker(plan, func(k *meta.Kind) []meta.Object { return stored[k] })
		checked.standbys()
		got := checked.findings
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0].Message, c.want)) {
			t.Errorf("%s: the findings are %v, want %q", name, got, c.want)
		}
	}
}
