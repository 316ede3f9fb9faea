package devices

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
)

const gpus = `{"cdiVersion": "0.6.0", "kind": "example.org/gpu", "devices": [
 {"name": "0", "containerEdits": {"deviceNodes": [{"path": "/dev/null"}]}},
 {"name": "1", "containerEdits": {"deviceNodes": [{"path": "/dev/zero"}], "env": ["GPU=one"]}},
 {"name": "GPU-1a2b", "containerEdits": {"deviceNodes": [{"path": "/dev/zero"}], "env": ["GPU=by name"]}},
 {"name": "all", "containerEdits": {"deviceNodes": [{"path": "/dev/null"}, {"path": "/dev/zero"}]}}
]}`

func pool(t *testing.T) *Pool {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "gpu.json"), []byte(gpus), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("/dev/full", filepath.Join(dir, "by-id")); err != nil {
		t.Fatal(err)
	}
	return &Pool{SpecDirs: []string{dir}, Declared: map[string][]string{
		"serial": {"/dev/ful*", filepath.Join(dir, "by-id"), "/dev/random"}, "none": {"/dev/nothing", filepath.Join(dir, "gpu.json")}}}
}

func TestCount(t *testing.T) {
	want := map[string]int{"serial": 2, "example.org/gpu": 2, "example.org/gpu=0": 1, "example.org/gpu=1": 1}
	got, names := pool(t).Count()
	if !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	if text := fmt.Sprint(names); text != "map[example.org/gpu=GPU-1a2b:[example.org/gpu=1] example.org/gpu=all:[example.org/gpu=0 example.org/gpu=1]]" {
		t.Errorf("other names: %s", text)
	}
}

// TestTake: no device is ever two tasks', also when another pool goes on where the first one ended.
func TestTake(t *testing.T) {
	p := pool(t)
	take := func(task, want string, asked ...v1.DeviceRequest) {
		t.Helper()
		given, err := p.Allocate(task, asked)
		var ids []string
		for _, d := range given {
			ids = append(ids, d.ID)
		}
		if got := strings.Join(ids, " "); got != want && (err == nil || err.Error() != want) {
			t.Errorf("%s gets %q, %v; want %s", task, got, err, want)
		}
	}
	serial, gpu := v1.DeviceRequest{Class: "serial"}, v1.DeviceRequest{Class: "example.org/gpu"}
	take("a", "example.org/gpu=1 /dev/full", serial, v1.DeviceRequest{Class: "example.org/gpu=1"})
	take("b", "no device serial is free: taken by task a", v1.DeviceRequest{Class: "serial", Count: 2})
	take("b", "this machine has 2 devices serial, and 3 are requested", v1.DeviceRequest{Class: "serial", Count: 3})
	take("b", "/dev/random example.org/gpu=0", serial, gpu)
	p.Release("a")
	p = &Pool{SpecDirs: p.SpecDirs, Declared: p.Declared}
	p.Hold("b", []string{"/dev/random", "example.org/gpu=0"})
	p.Hold("ended", []string{"/dev/random"}) // who has it keeps it
	p.Release("ended")
	take("c", "/dev/full example.org/gpu=1", serial, gpu)
	take("d", "no device serial is free: taken by task c, b", serial)

	// Another name of a device is the same one.
	p.Declared["zero"] = []string{"/dev/zero"}
	take("d", "no device zero is free: taken by task c", v1.DeviceRequest{Class: "zero"})
}

// TestTakeByOtherNames: whatever a device is called, it has one holder.
func TestTakeByOtherNames(t *testing.T) {
	p := pool(t)
	take := func(task, name, want string) {
		t.Helper()
		given, err := p.Allocate(task, []v1.DeviceRequest{{Class: "example.org/gpu" + name}})
		if got := fmt.Sprint(given, err); got != want {
			t.Errorf("%s gets %s; want %s", task, got, want)
		}
	}
	take("a", "=GPU-1a2b", "[{example.org/gpu  example.org/gpu=GPU-1a2b }] <nil>")
	p = &Pool{SpecDirs: p.SpecDirs}
	p.Hold("a", []string{"example.org/gpu=GPU-1a2b"})
	take("b", "=1", "[] no device example.org/gpu=1 is free: taken by task a")
	take("b", "=all", "[] no device example.org/gpu=all is free: taken by task a")
	take("b", "", "[{example.org/gpu  example.org/gpu=0 }] <nil>")
	p.Release("a")
	p.Release("b")
	take("c", "=all", "[{example.org/gpu  example.org/gpu=all }] <nil>")
	take("d", "=GPU-1a2b", "[] no device example.org/gpu=GPU-1a2b is free: taken by task c")
}

func TestAdd(t *testing.T) {
	p := pool(t)
	given, err := p.Allocate("a", []v1.DeviceRequest{{Class: "serial", Count: 2}, {Class: "example.org/gpu=1"}})
	if err != nil {
		t.Fatal(err)
	}
	s := &specs.Spec{Process: &specs.Process{}, Linux: &specs.Linux{Resources: &specs.LinuxResources{}}}
	if err := p.Inject(t.Context(), s, given); err != nil {
		t.Fatal(err)
	}
	var paths []string
	for _, d := range s.Linux.Devices {
		paths = append(paths, d.Path)
	}
	if want := []string{"/dev/full", "/dev/random", "/dev/zero"}; !slices.Equal(paths, want) || len(s.Linux.Resources.Devices) != 3 {
		t.Errorf("devices %q, want %q, with permission for each: %+v", paths, want, s.Linux.Resources.Devices)
	}
	if want := []string{"GPU=one", "WARREN_DEVICE_EXAMPLE_ORG_GPU=example.org/gpu=1", "WARREN_DEVICE_SERIAL=/dev/full,/dev/random"}; !slices.Equal(s.Process.Env, want) {
		t.Errorf("variables %q, want %q", s.Process.Env, want)
	}
}

// Drivers also list what all devices of a kind need, like /dev/kfd: that is nobody's own.
func TestTakeWithShared(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "amd.json"), []byte(`{"cdiVersion": "0.6.0", "kind": "example.org/amd", "devices": [
 {"name": "0", "containerEdits": {"deviceNodes": [{"path": "/dev/null"}, {"path": "/dev/zero"}]}},
 {"name": "1", "containerEdits": {"deviceNodes": [{"path": "/dev/null"}, {"path": "/dev/full"}]}}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	p := &Pool{SpecDirs: []string{dir}}
	one := []v1.DeviceRequest{{Class: "example.org/amd"}}
	for _, task := range []string{"a", "b"} {
		if given, err := p.Allocate(task, one); err != nil || len(given) != 1 {
			t.Errorf("%s gets %v, %v", task, given, err)
		}
	}
	if given, err := p.Allocate("c", one); err == nil {
		t.Errorf("a third one gets %v", given)
	}
}
