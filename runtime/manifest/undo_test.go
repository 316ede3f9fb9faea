package manifest

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestUndoWarnsOfLaterData(t *testing.T) {
	for name, c := range map[string]struct {
		mount   v1.Mount
		running string
		warns   bool
	}{
		"a volume":            {v1.Mount{Volume: "data"}, "later", true},
		"a host path":         {v1.Mount{HostPath: "/srv/db"}, "later", true},
		"a writable upload":   {v1.Mount{Secret: "files", Writable: true}, "later", true},
		"a read-only volume":  {v1.Mount{Volume: "data", ReadOnly: true}, "later", false},
		"it is restored, too": {v1.Mount{Volume: "data"}, "earlier", false},
	} {
		svc, r := meta.New[v1.Service]("db"), meta.New[v1.Revision]("db-1")
		svc.Spec.Image, svc.Spec.Mounts, svc.Status.Image.Template = "db:2", []v1.Mount{c.mount}, c.running
		r.Spec = v1.RevisionSpec{Number: 1, Hash: "earlier", Template: v1.TaskTemplate{Image: "db:1", Mounts: []v1.Mount{c.mount}}}
		note, err := RestoreRevision(svc, r, false, func(meta.Key) meta.Object { return nil })
		if warns := strings.HasPrefix(note, "revision 1 will run on data"); err != nil || warns != c.warns {
			t.Errorf("%s: note = %q, error = %v; want a warning: %t", name, note, err, c.warns)
		}
	}
}
