package containers

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/devices"
)

const twoGPUs = `{"cdiVersion": "0.6.0", "kind": "example.org/gpu", "devices": [
 {"name": "0", "containerEdits": {"deviceNodes": [{"path": "/dev/null"}]}},
 {"name": "1", "containerEdits": {"deviceNodes": [{"path": "/dev/zero"}]}},
 {"name": "GPU-1a2b", "containerEdits": {"deviceNodes": [{"path": "/dev/null"}]}}]}`

// equipped is a host with units that ask for devices and have none yet, and the file that its driver has written.
func equipped(t *testing.T, asks map[string]string) (h *Host, file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "gpu.json")
	if err := os.WriteFile(file, []byte(twoGPUs), 0o600); err != nil {
		t.Fatal(err)
	}
	pool := &devices.Pool{SpecDirs: []string{filepath.Dir(file)}, Declared: map[string][]string{"null": {"/dev/null"}}}
	h = &Host{env: &env{cfg: Config{Devices: pool}}, table: newTable()}
	for name, class := range asks {
		want := &host.Task{Name: name, Template: v1.TaskTemplate{Devices: []v1.DeviceRequest{{Class: class}}}}
		h.newWorker(lifecycle.New(want)).want = want
	}
	return h, file
}

func (h *Host) equip(t *testing.T, name string) (string, error) {
	t.Helper()
	u := h.workers[name]
	err := u.allocateDevices()
	return strings.Join(u.life.Devices, " "), err
}

// Who asks for any device of a kind does not get the one that somebody else asks for by a name of it, whoever comes first.
func TestNamedDevicesGoLast(t *testing.T) {
	for _, name := range []string{"example.org/gpu=0", "example.org/gpu=GPU-1a2b"} {
		h, _ := equipped(t, map[string]string{"web-1-1": name, "web-1-1_side": "example.org/gpu", "more-1-1": "example.org/gpu"})
		if got, err := h.equip(t, "web-1-1_side"); got != "example.org/gpu=1" || err != nil {
			t.Errorf("the sidecar gets %q, %v", got, err)
		}
		if got, err := h.equip(t, "web-1-1"); got != name || err != nil {
			t.Errorf("the task gets %q, %v; want %s", got, err, name)
		}
		h.cfg.Devices.Release("web-1-1")
		if got, err := h.equip(t, "more-1-1"); got != "example.org/gpu=0" || err != nil {
			t.Errorf("when no other one is left the next task gets %q, %v", got, err)
		}
	}
}

// A device stays its task's across a restart while its driver's file is missing, by whatever name the task had it and others ask for it.
func TestDevicesHeldWithoutTheirFile(t *testing.T) {
	h, file := equipped(t, map[string]string{"web-1-1": "example.org/gpu=GPU-1a2b"})
	if _, err := h.equip(t, "web-1-1"); err != nil {
		t.Fatal(err)
	}
	rec, err := lifecycle.ReadRecord(h.workers["web-1-1"].life.Labels(nil))
	if err != nil || !slices.Equal(rec.Devices, []string{"example.org/gpu=GPU-1a2b"}) {
		t.Fatalf("%+v, %v", rec, err)
	}
	next, again := equipped(t, map[string]string{"a": "example.org/gpu=0", "b": "null", "c": "example.org/gpu=GPU-1a2b", "d": "example.org/gpu=1"})
	if err := os.Remove(again); err != nil {
		t.Fatal(err)
	}
	next.cfg.Devices.Hold("web-1-1", rec.Devices, rec.HeldDevices...)
	if err := os.Rename(file, again); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b", "c"} {
		if got, err := next.equip(t, name); err == nil || !strings.HasSuffix(err.Error(), "taken by task web-1-1") {
			t.Errorf("%s gets %q, %v", name, got, err)
		}
	}
	if got, err := next.equip(t, "d"); err != nil {
		t.Errorf("the other device: %q, %v", got, err)
	}
}

func TestSightingsSurviveRestart(t *testing.T) {
	seen := map[string]devices.Sighting{"/dev/ttyUSB0": {NewestOther: 1<<60 + 1, USB: "0403:6001:A,1"}}
	text, _ := json.Marshal(seen)
	rec, err := lifecycle.ReadRecord(lifecycle.Record{SeenDevices: string(text)}.Labels(nil))
	w := worker{life: &lifecycle.Container{Record: rec}}
	if err != nil || !maps.Equal(w.seenDevices(), seen) {
		t.Errorf("seen = %v, %v; want %v", w.seenDevices(), err, seen)
	}
}
