package v1

import (
	"fmt"
	"testing"

	"warren.io/warren/apis/meta"
)

// What is free of a node's devices follows from what tasks ask for and have, whatever the devices are called.
func TestLacksDevice(t *testing.T) {
	n := meta.New[Node]("n1")
	n.Status.Devices = map[string]int{"serial": 1, "x/gpu": 2, "x/gpu=0": 1, "x/gpu=1": 1}
	n.Status.DeviceNames = map[string][]string{"x/gpu=GPU-1a2b": {"x/gpu=1"}, "x/gpu=all": {"x/gpu=0", "x/gpu=1"}}
	ask := func(classes ...string) (all []DeviceRequest) {
		for _, c := range classes {
			all = append(all, DeviceRequest{Class: c})
		}
		return all
	}
	for _, c := range []struct {
		name string
		has  string   // the other task asks for it
		got  []string // and has that
		want TaskTemplate
		says string
	}{
		{"the same device", "x/gpu=1", nil, TaskTemplate{Devices: ask("x/gpu=1")}, "x/gpu=1 0 of 1 other"},
		{"by another name", "x/gpu=1", nil, TaskTemplate{Devices: ask("x/gpu=GPU-1a2b")}, "x/gpu=1 0 of 1 other"},
		{"taken as any of its kind", "x/gpu", []string{"x/gpu=0"}, TaskTemplate{Devices: ask("x/gpu=0")}, "x/gpu=0 0 of 1 other"},
		{"the one that is left", "x/gpu", []string{"x/gpu=0"}, TaskTemplate{Devices: ask("x/gpu=GPU-1a2b")}, ""},
		{"all of them", "x/gpu", []string{"x/gpu=0"}, TaskTemplate{Devices: ask("x/gpu=all")}, "x/gpu=0 0 of 1 other"},
		{"all of them, and they are free", "", nil, TaskTemplate{Devices: ask("x/gpu=all")}, ""},
		{"none is left of a kind", "x/gpu=all", nil, TaskTemplate{Devices: ask("x/gpu")}, "x/gpu 0 of 2 "},
		{"a path", "serial", []string{"/dev/ttyUSB0"}, TaskTemplate{Devices: ask("serial")}, "serial 0 of 1 "},
		{"that of a sidecar", "serial", nil, TaskTemplate{Sidecars: []Container{{Devices: ask("serial")}}}, "serial 0 of 1 "},
		{"one for task and sidecar", "", nil, TaskTemplate{Devices: ask("serial"), Sidecars: []Container{{Devices: ask("serial")}}}, "serial 1 of 1 "},
		{"one after the other", "", nil, TaskTemplate{Devices: ask("serial"), InitContainers: []Container{{Devices: ask("serial")}, {Devices: ask("serial")}}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			task, other := meta.New[Task]("task"), meta.New[Task]("other")
			task.Spec.TaskTemplate = c.want
			if other.Status.Devices = c.got; c.has != "" {
				other.Spec.Devices = ask(c.has)
			}
			says := ""
			if l := LacksDevice(n, task, []*Task{other, task}); l != nil {
				says = fmt.Sprintf("%s %d of %d %s", l.Class, l.Free, l.All, l.Holder)
			}
			if says != c.says {
				t.Errorf("lacks %q, want %q", says, c.says)
			}
		})
	}
}

// The devices of init containers are free when the last of them has ended, and their task does not wait for those any more.
func TestInitContainersGiveDevicesBack(t *testing.T) {
	n := meta.New[Node]("n1")
	n.Status.Devices = map[string]int{"x/gpu": 1, "x/gpu=0": 1}
	task := func(name string) *Task {
		x := meta.New[Task](name)
		x.Spec.InitContainers = []Container{{Name: "first", Devices: []DeviceRequest{{Class: "x/gpu=0"}}}, {Name: "next"}}
		return x
	}
	for done, free := range []bool{false, false, true} {
		older, next := task("older"), task("next")
		older.Status.Initialized = done
		if l := LacksDevice(n, next, []*Task{older, next}); (l == nil) != free {
			t.Errorf("with %d init containers done the next task lacks %+v", done, l)
		}
		next.Status.Devices = []string{"x/gpu=0"}
		if l := LacksDevice(n, older, []*Task{older, next}); (l == nil) != free {
			t.Errorf("with %d init containers done the task itself lacks %+v", done, l)
		}
	}
}

// What a sidecar may do takes the same permission as what the task may.
func TestSidecarsTakePermissions(t *testing.T) {
	x := TaskTemplate{Sidecars: []Container{{}, {Capabilities: Capabilities{Add: []string{"NET_ADMIN", "SYS_TIME"}}}}}
	if at := (&ClusterSpec{}).ForbiddenField(&x); at != "sidecars[1].capabilities.add[1]" {
		t.Errorf("forbidden: %q", at)
	}
	if at := (&ClusterSpec{Allow: []Permission{AllowPrivileged}}).ForbiddenField(&x); at != "" {
		t.Errorf("forbidden: %q", at)
	}
}

func TestSharedDevices(t *testing.T) {
	task := func(class string, shared bool, got ...string) *Task {
		x := meta.New[Task]("task")
		x.Spec.Devices, x.Status.Devices = []DeviceRequest{{Class: class, Shared: shared}}, got
		return x
	}
	own := func(class string, got ...string) *Task { return task(class, false, got...) }
	shares := func(class string, got ...string) *Task { return task(class, true, got...) }
	compose := func(name string, slot int) *Task {
		x := own("serial")
		x.Metadata.Name, x.Spec.Slot = name, slot
		x.Metadata.Annotate(AnnotationCompose, ComposeStandalone)
		return x
	}
	for _, c := range []struct {
		name   string
		task   *Task
		others []*Task
		fits   bool
	}{
		{"all share", shares("serial"), []*Task{shares("serial"), shares("serial")}, true},
		{"beside an exclusive one", shares("serial"), []*Task{own("serial")}, false},
		{"exclusive beside a shared one", own("serial"), []*Task{shares("serial")}, false},
		{"no such device", shares("camera"), nil, false},
		{"one is left", own("x/gpu"), []*Task{shares("x/gpu"), shares("x/gpu", "x/gpu=0")}, true},
		{"none is left", own("x/gpu"), []*Task{shares("x/gpu=1"), shares("x/gpu", "x/gpu=0")}, false},
		{"by name", shares("x/gpu=0"), []*Task{shares("x/gpu", "x/gpu=0"), own("x/gpu")}, true},
		{"exclusive by name", own("x/gpu=0"), []*Task{shares("x/gpu", "x/gpu=0")}, false},
		{"Compose", compose("a", 1), []*Task{compose("b", 2), shares("serial")}, true},
		{"beside its predecessor", compose("a", 1), []*Task{compose("b", 1)}, false},
	} {
		n := meta.New[Node]("n1")
		n.Status.Devices = map[string]int{"serial": 1, "x/gpu": 2, "x/gpu=0": 1, "x/gpu=1": 1}
		if lacks := LacksDevice(n, c.task, c.others); (lacks == nil) != c.fits {
			t.Errorf("%s: lacks %+v, want fits = %t", c.name, lacks, c.fits)
		}
	}
}
