package manifest

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestHiddenChanges(t *testing.T) {
	service := func(path string, writable bool) *v1.Service {
		s := meta.New[v1.Service]("cups")
		s.Spec.Mounts = []v1.Mount{{Path: path, Config: "cups", Writable: writable}}
		return s
	}
	for name, c := range map[string]struct {
		to             *v1.Service
		changed, warns bool
	}{
		"read-only":    {service("/etc/cups", false), true, true},
		"another path": {service("/cups", true), true, true},
		"the same":     {service("/etc/cups", true), true, false},
		"only read":    {service("/etc/cups", false), false, false},
	} {
		task := meta.New[v1.Task]("cups-1-1")
		task.Spec.Service, task.Status.ChangedFiles = "cups", c.changed
		plan := Plan{Steps: []Step{{Key: c.to.Key(), Action: Configured, From: service("/etc/cups", true), To: c.to}}}
		state := map[*meta.Kind][]meta.Object{v1.TaskKind: {task}}
		got := Check(plan, Options{}, func(k *meta.Kind) []meta.Object { return state[k] })
		if warns := len(got) == 1 && got[0].Reason == DataHidden; warns != c.warns {
			t.Errorf("%s: %v, want a warning: %t", name, got, c.warns)
		}
	}
}
