package manifest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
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

func TestAVolumeInPlaceOfAnUpload(t *testing.T) {
	directory := func(name, source string) *v1.Volume {
		v := meta.New[v1.Volume](name)
		composename.Origin{Project: "p", Source: source}.Record(v)
		return v
	}
	service := func(name string, mounts ...v1.Mount) *v1.Service {
		s := meta.New[v1.Service](name)
		s.Spec.Mounts = mounts
		return s
	}
	task := func(service, node string, changed bool) *v1.Task {
		t := meta.New[v1.Task](service + node)
		t.Spec.Service, t.Spec.Node, t.Status.ChangedFiles = service, node, changed
		return t
	}
	uploaded := v1.Mount{Path: "/etc/a", Config: "a", Writable: true}
	follows := v1.Mount{Path: "/etc/a", Volume: "dir-a", Seed: v1.VolumeSeed{Secret: "dir-a", Follow: true}}
	outer, filled := v1.Mount{Path: "/etc", Volume: "dir"}, directory("dir", "./.")
	filled.Status.Made = true
	other := meta.New[v1.Node]("n2")
	for name, c := range map[string]struct {
		before, wanted []meta.Object
		refusal        string
	}{
		"the changes come along": {before: []meta.Object{service("a", uploaded), task("a", "n1", true)}, wanted: []meta.Object{service("a", follows)}},
		"another service may start first": {before: []meta.Object{service("a", uploaded), task("a", "n1", true)},
			wanted: []meta.Object{service("a", follows), service("b", follows)}, refusal: "lacks what tasks have changed"},
		"another node may get the volume": {before: []meta.Object{service("a", uploaded), task("a", "n1", true), other},
			wanted: []meta.Object{service("a", follows)}, refusal: "lacks what tasks have changed"},
		"readers on one node": {before: []meta.Object{service("a", uploaded), service("b", uploaded), task("a", "n2", false), task("b", "n2", false), other},
			wanted: []meta.Object{service("a", follows), service("b", follows)}},
		"readers on two nodes": {before: []meta.Object{service("a", uploaded), task("a", "n1", false), task("a", "n2", false), other},
			wanted: []meta.Object{service("a", follows)}, refusal: "write :ro in all services"},
		"for another service, inside a volume": {before: []meta.Object{service("a", outer), filled},
			wanted: []meta.Object{service("b", follows)}, refusal: "hides what tasks have written there in volume dir"},
		"inside a volume with data": {before: []meta.Object{service("a", outer), filled},
			wanted: []meta.Object{service("a", outer, follows), directory("dir", "./.")}, refusal: "hides what tasks have written there in volume dir"},
	} {
		before := func(k *meta.Kind) []meta.Object {
			all := slices.Concat(c.before, []meta.Object{meta.New[v1.Node]("n1")})
			return slices.DeleteFunc(all, func(o meta.Object) bool { return o.Key().Kind != k.Name })
		}
		got := findAbandoned(before, append(c.wanted, directory("dir-a", "./a")), Options{}, true)
		if (len(got) > 0) != (c.refusal != "") || !strings.Contains(fmt.Sprint(got), c.refusal) {
			t.Errorf("%s: got %v, want %q", name, got, c.refusal)
		}
	}
}
