package volumes

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/funcr"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

// put writes a file like a task, which may not exceed quotas, and syncs it.
func put(path string, size int) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // so that the thread ends with the goroutine
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var has [2]unix.CapUserData
		err := unix.Capget(&header, &has[0])
		has[0].Effective &^= 1 << unix.CAP_SYS_RESOURCE
		if err = errors.Join(err, unix.Capset(&header, &has[0])); err == nil {
			err = os.WriteFile(path, make([]byte, size), 0o600)
		}
		done <- err
	}()
	return <-done
}

// TestEnforced needs a directory on a file system with project quotas: see hack/vm/test-quota.
func TestEnforced(t *testing.T) {
	dir := os.Getenv("WARREN_QUOTA_DIR")
	if dir == "" {
		t.Skip("WARREN_QUOTA_DIR names no disk with quotas")
	}
	k := Open(dir, logr.Discard())
	v := host.Volume{Name: "db", UID: 7, Size: 4 << 20}
	look := func(k *Store, v host.Volume) host.VolumeState {
		return k.ReconcileVolumes(t.Context(), []host.Volume{v})[0]
	}
	refused := func(what, path string, want bool) {
		t.Helper()
		err := put(path, 6<<20)
		if errors.Is(err, unix.EDQUOT) || errors.Is(err, unix.ENOSPC) {
			if !want {
				t.Errorf("%s: %v", what, err)
			}
		} else if err != nil || want {
			t.Errorf("%s: %v, and refused ought to be %v", what, err, want)
		}
		if err := os.Remove(path); err != nil {
			t.Error(err)
		}
	}
	at, err := k.Provide(v, func(d string) error { return os.Symlink("x", filepath.Join(d, "link")) })
	if err != nil {
		t.Fatal(err)
	}
	if s := look(k, v); !s.Enforced {
		t.Fatalf("not enforced: %+v", s)
	}
	if err := os.Mkdir(filepath.Join(at, "sub"), 0o700); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(at, "sub", "a")
	refused("a new volume", file, true)
	if err := errors.Join(os.Rename(filepath.Join(at, "link"), filepath.Join(at, "sub", "link")), put(filepath.Join(at, "keep"), 1<<20)); err != nil {
		t.Error(err)
	}
	v.Size = 16 << 20
	look(k, v)
	refused("a larger size", file, false)
	v.Size = 4 << 20
	k = Open(dir, logr.Discard())
	look(k, v)
	refused("a smaller size after a restart", file, true)
	v.Size = 0
	if s := look(k, v); s.Enforced {
		t.Error("no size is enforced")
	}
	refused("no size", file, false)
	v.Size = 4 << 20
	look(k, v)
	// Another volume has a project of its own.
	w := host.Volume{Name: "other", UID: 8, Size: 8 << 20}
	other, err := k.Provide(w, func(string) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	look(k, w)
	refused("another volume", filepath.Join(other, "a"), false)
	// Data of a deleted volume has no limit, until it is adopted.
	if r := k.custodian.run(t.Context(), custody.Retire, host.Volume{Name: "db", UID: 7, Ends: host.KeepData}, nil); r.Err != nil {
		t.Fatal(r.Err)
	} else {
		refused("kept data", filepath.Join(r.State.Kept, contentDir, "sub", "a"), false)
	}
	v = host.Volume{Name: "db", UID: 9, Size: 4 << 20, Adopt: "db-7"}
	if at, err = k.Provide(v, nil); err != nil {
		t.Fatal(err)
	}
	look(k, v)
	refused("adopted data", filepath.Join(at, "sub", "a"), true)
	// A restore replaces the data, which is then limited, while the old data is not any more.
	s := k.Snapshots(noTasks{})
	if _, err := s.Make(t.Context(), "db-9", host.Snapshot{Name: "a"}, nil); err != nil {
		t.Fatal(err)
	}
	aside, err := s.Restore(t.Context(), "db-9", "a", nil)
	if err != nil {
		t.Fatal(err)
	}
	look(k, v)
	refused("restored data", filepath.Join(at, "sub", "a"), true)
	refused("data put aside", filepath.Join(SnapshotPath(dir, "db-9", aside.Name), "sub", "a"), false)
	// So does a move, here to a node with its data on the same disk.
	there, poked := open(t, dir+"-2")
	there.SetSource(func(ctx context.Context, _ string) (io.ReadWriteCloser, error) {
		here, far := net.Pipe()
		go func() { _ = k.Send(ctx, v, far); _ = far.Close() }()
		return here, nil
	})
	moving := host.Volume{Name: "db", UID: 9, Size: v.Size, Made: true, Turn: 1, Move: host.MoveFinish}
	until(t, there, poked, moving, func(s host.VolumeState) bool { return s.Done })
	moving.Move = ""
	if s := look(there, moving); !s.Made || !s.Enforced {
		t.Errorf("moved data: %+v", s)
	}
	refused("moved data", filepath.Join(there.env.path("db-9"), "sub", "a"), true)
	// Data that has no project yet gets one when it is adopted.
	old := filepath.Join(KeptDataPath(dir, "old-3"), contentDir)
	if err := errors.Join(os.MkdirAll(filepath.Join(old, "sub"), 0o700), os.WriteFile(filepath.Join(filepath.Dir(old), markFile), []byte("{}"), 0o600), put(filepath.Join(old, "sub", "b"), 1<<20)); err != nil {
		t.Fatal(err)
	}
	v = host.Volume{Name: "old", UID: 10, Size: 4 << 20, Adopt: "old-3"}
	if at, err = k.Provide(v, nil); err != nil {
		t.Fatal(err)
	}
	if s := look(k, v); !s.Enforced {
		t.Errorf("older data: %+v", s)
	}
	refused("older data", filepath.Join(at, "sub", "a"), true)
	// Data from a backup may have links, which cannot get a project later.
	from := filepath.Join(dir, Folder, "from")
	if err := errors.Join(os.Mkdir(from, 0o700), MakeDataDir(filepath.Join(from, contentDir)), os.Symlink("x", filepath.Join(from, contentDir, "link")), AddKept(dir, "saved-4", from)); err != nil {
		t.Fatal(err)
	}
	v = host.Volume{Name: "saved", UID: 11, Size: 4 << 20, Adopt: "saved-4"}
	if at, err = k.Provide(v, nil); err != nil {
		t.Fatal(err)
	}
	if s := look(k, v); !s.Enforced {
		t.Errorf("data of a backup: %+v", s)
	}
	refused("data of a backup", filepath.Join(at, "a"), true)
}

// TestMayNotSetQuotas: without permission to set quotas, as in a container, volumes are created all the same.
func TestMayNotSetQuotas(t *testing.T) {
	dir := os.Getenv("WARREN_QUOTA_DIR")
	if dir == "" {
		t.Skip("WARREN_QUOTA_DIR names no disk with quotas")
	}
	var log strings.Builder
	k := Open(filepath.Join(dir, "without"), funcr.New(func(_, args string) { log.WriteString(args) }, funcr.Options{}))
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // so that the thread ends with the goroutine
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var has [2]unix.CapUserData
		err := unix.Capget(&header, &has[0])
		has[0].Effective &^= 1 << unix.CAP_SYS_ADMIN
		if err = errors.Join(err, unix.Capset(&header, &has[0])); err == nil {
			_, err = k.Provide(host.Volume{Name: "db", UID: 7, Size: 4 << 20}, func(string) error { return nil })
		}
		done <- err
	}()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if !strings.Contains(log.String(), "it lacks CAP_SYS_ADMIN") {
		t.Errorf("it says: %s", log.String())
	}
}
