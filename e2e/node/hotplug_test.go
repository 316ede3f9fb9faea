//go:build e2e

package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
)

// TestRepluggedDevice has a Service and a Compose service share a device behind a link. It returns with other numbers,
// once while warren is stopped.
func TestRepluggedDevice(t *testing.T) {
	t.Parallel()
	const null, zero, full = 3, 5, 7
	dev := filepath.Join(t.TempDir(), "dev")
	link := filepath.Join(dev, "by-id", "meter")
	w := newTestNode(t)
	plug := func(name string, minor uint32) {
		w.succeeds(errors.Join(os.MkdirAll(filepath.Dir(link), 0o755),
			unix.Mknod(filepath.Join(dev, name), unix.S_IFCHR|0o660, int(unix.Mkdev(1, minor))), os.Symlink("../"+name, link)))
	}
	plug("tty0", null)
	w.start("--device", "meter="+link)
	w.ready()
	w.Ctl("image", "import", artifacts.HelloTar)
	compose := filepath.Join(t.TempDir(), "compose.yaml")
	write(t, compose, "name: shop\nservices: {till: {image: 'warren.io/hello:1', devices: [/dev/meter]}}\n")
	w.Ctl("apply", "-f", compose)
	w.Apply(service("reader", image+"user: '1000'\ndevices: [{class: meter, shared: true}]"))
	tasks := []*v1.Task{w.awaitTask("reader", "runs", ready), w.awaitTask("shop-till", "runs", ready)}
	w.Apply(service("alone", image+"devices: [{class: meter}]"))
	w.awaitTask("alone", "is pending", func(x *v1.Task) bool { return len(x.Status.Pending) == 1 })

	inside := func(task *v1.Task) (s unix.Stat_t, err error) {
		err = unix.Stat(fmt.Sprintf("/proc/%d/root%s", task.Status.PID, link), &s)
		return s, err
	}
	awaitDevice := func(name string, minor uint32) {
		for _, task := range tasks {
			w.awaitTask(task.Spec.Service, "has "+name, func(x *v1.Task) bool {
				return x.Status.Warning.Reason == "" && slices.Equal(x.Status.Devices, []string{filepath.Join(dev, name)})
			})
			if s, err := inside(task); err != nil || s.Rdev != unix.Mkdev(1, minor) || int(s.Uid) != w.visit(task).UID {
				t.Errorf("%s has %+v, %v; want it to own device 1:%d", task.Metadata.Name, s, err, minor)
			}
		}
	}
	w.succeeds(os.RemoveAll(dev))
	for _, task := range tasks {
		w.awaitTask(task.Spec.Service, "warns", func(x *v1.Task) bool { return x.Status.Warning.Reason == "DeviceMissing" })
		if _, err := inside(task); err == nil {
			t.Errorf("%s keeps a number that another device may get", task.Metadata.Name)
		}
	}
	contains(t, "why", w.try("why", "service/reader").out, "device "+link+" (meter) is unplugged")
	plug("tty1", zero)
	awaitDevice("tty1", zero)

	w.KillWarren()
	w.succeeds(os.RemoveAll(dev))
	plug("tty2", full)
	w.start("--device", "meter="+link)
	awaitDevice("tty2", full)
	w.Apply(service("late", image+"devices: [{class: meter, shared: true}]"))
	w.awaitTask("late", "runs", ready)
}
