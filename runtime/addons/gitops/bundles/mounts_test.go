package bundles

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/hack/machine"
	"warren.io/warren/runtime/internal/chans"
)

func TestMounts(t *testing.T) {
	if why := machine.CannotRunNodes(); why != "" {
		t.Skip(why)
	}
	news := make(chan struct{}, 1)
	go watchMounts(t.Context(), func() { chans.Notify(news) })
	dir := t.TempDir()
	heard := func(what string) {
		t.Helper()
		select {
		case <-news:
		case <-time.After(time.Minute):
			t.Errorf("%s was not told", what)
		}
	}
	heard("that it begins to watch")
	if err := unix.Mount("none", dir, "tmpfs", 0, "size=4k"); err != nil {
		t.Skip("this machine may not mount: ", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	heard("that something was mounted")
	if err := unix.Unmount(dir, 0); err != nil {
		t.Fatal(err)
	}
	heard("that it is gone")
}
