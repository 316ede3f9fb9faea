package why

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func TestLocalData(t *testing.T) {
	upload := v1.Mount{Path: "/etc/cups", Config: "cups", Writable: true}
	for name, c := range map[string]struct {
		mount            v1.Mount
		homes            []string
		changed, hasData bool
	}{
		"changed upload":        {upload, nil, true, true},
		"changed by an earlier": {upload, []string{"n1"}, false, true},
		"unchanged upload":      {upload, nil, false, false},
		"host path":             {v1.Mount{Path: "/a", HostPath: "/srv/a"}, []string{"n1"}, false, true},
		"read-only host path":   {v1.Mount{Path: "/a", HostPath: "/srv/a", ReadOnly: true}, nil, false, false},
		"socket elsewhere":      {v1.Mount{Path: "/a", HostPath: "/srv/a.sock"}, []string{"n1"}, false, false},
		"kernel modules":        {v1.Mount{Path: "/a", HostPath: "/lib/modules"}, []string{"n1"}, false, false},
		"socket":                {v1.Mount{Path: "/a", HostPath: "/run/dbus"}, []string{"n1"}, false, false},
	} {
		svc, task := meta.New[v1.Service]("cups"), meta.New[v1.Task]("cups-1-1")
		svc.Spec.Mounts, svc.Status.Nodes = []v1.Mount{c.mount, {Path: "/spool", Volume: "spool"}}, c.homes
		task.Spec.Service, task.Spec.Node, task.Status.ChangedFiles = "cups", "n1", c.changed
		in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, []meta.Object{svc, task}, 1)}
		if scope := health.BackupScope(in, meta.New[v1.BackupTarget]("a")); strings.Contains(scope, "whole") == c.hasData {
			t.Errorf("%s: %s", name, scope)
		}
		leavesData := func(volume, node string) bool {
			x := meta.New[v1.Volume](volume)
			x.Status.Node = node
			return len(health.LocalDataBeside(in, x)) > 0
		}
		if leavesData("spool", "n1") != c.hasData || leavesData("spool", "n2") || leavesData("other", "n1") {
			t.Errorf("%s: the wrong volumes leave %v behind", name, health.LocalDataOf(in))
		}
	}
}
