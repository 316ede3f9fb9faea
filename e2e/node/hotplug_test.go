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
	"warren.io/warren/e2e/harness"
)

// TestRepluggedDevice has a Service and a Compose service share a device behind a link. It returns with other numbers,
// once while warren is stopped.
func TestRepluggedDevice(t *testing.T) {
	t.Parallel()
	const null, zero, full = 3, 5, 7
	dev := filepath.Join(t.TempDir(), "dev")
	link := filepath.Join(dev, "by-id", "meter")
	w := harness.New(t).Add("a")
	plug := func(name string, minor uint32) {
		harness.Must(w.T, errors.Join(os.MkdirAll(filepath.Dir(link), 0o755),
			unix.Mknod(filepath.Join(dev, name), unix.S_IFCHR|0o660, int(unix.Mkdev(1, minor))), os.Symlink("../"+name, link)))
	}
	plug("tty0", null)
	w.StartAlone("--device", "meter="+link)
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	compose := filepath.Join(t.TempDir(), "compose.yaml")
	write(t, compose, "name: shop\nservices: {till: {image: 'warren.io/hello:1', devices: [/dev/meter]}}\n")
	w.Ctl("apply", "-f", compose)
	w.Apply(service("reader", image+"user: '1000'\ndevices: [{class: meter, shared: true}]"))
	tasks := []v1.Task{w.AwaitTask("reader", "runs", ready), w.AwaitTask("shop-till", "runs", ready)}
	w.Apply(service("alone", image+"devices: [{class: meter}]"))
	w.AwaitTask("alone", "is pending", func(x v1.Task) bool { return len(x.Status.Pending) == 1 })

	inside := func(task v1.Task) (s unix.Stat_t, err error) {
		err = unix.Stat(fmt.Sprintf("/proc/%d/root%s", task.Status.PID, link), &s)
		return s, err
	}
	awaitDevice := func(name string, minor uint32) {
		for _, task := range tasks {
			w.AwaitTask(task.Spec.Service, "has "+name, func(x v1.Task) bool {
				return x.Status.Warning.Reason == "" && slices.Equal(x.Status.Devices, []string{filepath.Join(dev, name)})
			})
			if s, err := inside(task); err != nil || s.Rdev != unix.Mkdev(1, minor) || int(s.Uid) != visit(w, task).UID {
				t.Errorf("%s has %+v, %v; want it to own device 1:%d", task.Metadata.Name, s, err, minor)
			}
		}
	}
	harness.Must(w.T, os.RemoveAll(dev))
	for _, task := range tasks {
		w.AwaitTask(task.Spec.Service, "warns", func(x v1.Task) bool { return x.Status.Warning.Reason == "DeviceMissing" })
		if _, err := inside(task); err == nil {
			t.Errorf("%s keeps a number that another device may get", task.Metadata.Name)
		}
	}
	contains(t, "why", w.Try("why", "service/reader").Out, "device "+link+" (meter) is unplugged")
	plug("tty1", zero)
	awaitDevice("tty1", zero)

	w.KillWarren()
	harness.Must(w.T, os.RemoveAll(dev))
	plug("tty2", full)
	w.StartAlone("--device", "meter="+link)
	awaitDevice("tty2", full)
	w.Apply(service("late", image+"devices: [{class: meter, shared: true}]"))
	w.AwaitTask("late", "runs", ready)
}
