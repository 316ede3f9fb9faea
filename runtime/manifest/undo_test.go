package manifest

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/provenance"
)

func TestUndoOnDataWithoutASnapshot(t *testing.T) {
	share := meta.New[v1.Volume]("nas")
	share.Spec.Driver, share.Spec.Source = v1.DriverNFS, "nas:/db"
	get := func(key meta.Key) meta.Object { return map[meta.Key]meta.Object{share.Key(): share}[key] }
	onHost, asIs := v1.Mount{HostPath: "/srv/db"}, func(*v1.Service) {}
	for name, c := range map[string]struct {
		mount     v1.Mount
		change    func(*v1.Service)
		isRefused bool
	}{
		"a host path":      {onHost, asIs, true},
		"a share":          {v1.Mount{Volume: "nas"}, asIs, true},
		"a changed upload": {v1.Mount{Path: "/etc/db", Secret: "files", Writable: true}, func(s *v1.Service) { s.Status.Nodes = []string{"n1"} }, true},
		"a moved tag":      {onHost, func(s *v1.Service) { s.Spec.Image, s.Status.Image.Digest = "db:1", "later" }, true},
		"a renamed volume": {v1.Mount{Path: "/data", Volume: "data"}, func(s *v1.Service) { s.Spec.Mounts[0].Volume = "pgdata" }, true},

		"a volume":            {v1.Mount{Volume: "data"}, asIs, false},
		"an unchanged upload": {v1.Mount{Path: "/etc/db", Secret: "files", Writable: true}, asIs, false},
		"only read":           {v1.Mount{HostPath: "/srv/db", ReadOnly: true}, asIs, false},
		"the same image":      {onHost, func(s *v1.Service) { s.Spec.Image = "db:1" }, false},
		"rolled back already": {onHost, func(s *v1.Service) { s.Status.Image.Template = "earlier" }, false},
		"asks for rollbacks":  {onHost, func(s *v1.Service) { s.Spec.Update = &v1.Update{FailureAction: v1.Rollback} }, false},
		"never started": {onHost, func(s *v1.Service) {
			s.Metadata.Annotate(provenance.WrittenBy, provenance.Writers{{Service: "db", Image: "db:1"}}.String())
		}, false},
	} {
		svc, r := meta.New[v1.Service]("db"), meta.New[v1.Revision]("db-1")
		svc.Spec.Image, svc.Spec.Mounts = "db:2", []v1.Mount{c.mount}
		r.Spec = v1.RevisionSpec{Number: 1, Hash: "earlier", Template: v1.TaskTemplate{Image: "db:1", Mounts: []v1.Mount{c.mount}}}
		r.Status.Image.Digest = "earlier"
		c.change(svc)
		if err := CheckUndoOnData(svc, r, get); (err != nil) != c.isRefused {
			t.Errorf("%s: error = %v, want a refusal: %t", name, err, c.isRefused)
		}
	}
}

func TestUndoStaysWithinTheFence(t *testing.T) {
	cluster, vpn := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Service]("vpn")
	cluster.Spec.ClosedRanges = []v1.ClosedRange{{Range: "192.0.2.0/24", Except: []string{"service/poller"}}}
	vpn.Spec.Internal = true
	get := func(key meta.Key) meta.Object {
		return map[meta.Key]meta.Object{cluster.Key(): cluster, vpn.Key(): vpn}[key]
	}
	for _, c := range []struct {
		service      string
		now, earlier v1.TaskTemplate
		refusedFor   string
	}{
		{"poller", v1.TaskTemplate{Internal: true}, v1.TaskTemplate{}, ""},
		{"poller", v1.TaskTemplate{Internal: true}, v1.TaskTemplate{LAN: []v1.LANInterface{{}}}, "lan"},
		{"poller", v1.TaskTemplate{NetworkOf: "vpn"}, v1.TaskTemplate{}, "networkOf"},
		{"poller", v1.TaskTemplate{}, v1.TaskTemplate{HostNetwork: true}, ""},
		{"web", v1.TaskTemplate{}, v1.TaskTemplate{HostNetwork: true}, "hostNetwork"},
	} {
		svc, r := meta.New[v1.Service](c.service), meta.New[v1.Revision]("r")
		svc.Spec.TaskTemplate, r.Spec = c.now, v1.RevisionSpec{Number: 1, Template: c.earlier}
		_, err := RestoreRevision(svc, r, false, get)
		isRefused := err != nil && strings.Contains(err.Error(), "with the "+c.refusedFor+" of revision 1")
		if isRefused != (c.refusedFor != "") || svc.Spec.Internal != c.now.Internal {
			t.Errorf("%s, to be refused for %q: error = %v, internal = %t", c.service, c.refusedFor, err, svc.Spec.Internal)
		}
	}
}

func TestUndoBringsNoPrivateValueBackAsText(t *testing.T) {
	svc, r := meta.New[v1.Service]("db"), meta.New[v1.Revision]("db-1")
	svc.Spec.Env = v1.Env{{Name: "PASSWORD", Secret: "db" + v1.PrivateInfix + "env", Key: "PASSWORD"}}
	for name, isRefused := range map[string]bool{"PASSWORD": true, "MODE": false} {
		r.Spec.Template.Env = v1.Env{{Name: name, Value: "s3cret"}}
		_, err := RestoreRevision(meta.CloneOf(svc), r, false, func(meta.Key) meta.Object { return nil })
		if isRefused != (err != nil) || err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: error = %v, want one = %t", name, err, isRefused)
		}
	}
}
