package devices

import (
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
)

func TestPathOfDirectory(t *testing.T) {
	b := newBench(t, "bus")
	b.plug("bus/1", null)
	c := b.start("one", v1.DeviceRequest{Class: "serial", Path: "/dev/a,b/"})
	b.expect(c, "/dev/a,b/1:3 bus/1:3")
	b.unplug("bus/1")
	b.plug("bus/2", zero)
	b.expect(c, "/dev/a,b/2:5 bus/2:5")
}

func TestSwappedPaths(t *testing.T) {
	b := newBench(t, "tty0")
	b.Declared["modem"] = []string{b.dir + "/tty1"}
	b.plug("tty0", null)
	b.plug("tty1", zero)
	c := b.start("one", v1.DeviceRequest{Class: "serial", Path: b.dir + "/tty1"},
		v1.DeviceRequest{Class: "modem", Path: b.dir + "/tty0"})
	b.expect(c, "tty1:3 tty0:5")
	b.unplug("tty0")
	b.expect(c, "device tty0 (serial) is unplugged tty0:5")
}

func TestTwoDevicesAtOnePath(t *testing.T) {
	given := []Device{{Path: "/dev/tty0"}, {Path: "/dev/tty1", requestedPath: "/dev/tty0"}}
	if _, err := findTargets(&specs.Spec{}, given); err == nil {
		t.Error("one device hides the other")
	}
}
