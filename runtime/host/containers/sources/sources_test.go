package sources

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"warren.io/warren/hack/machine"
	"warren.io/warren/runtime/host/containers/runtimespec"
)

// TestSecretsAreNotSwapped: a kernel before 6.4, which has no tmpfs that stays in memory, keeps them in a ramfs, and tasks see no difference.
func TestSecretsAreNotSwapped(t *testing.T) {
	if why := machine.CannotRunNodes(); why != "" {
		t.Skip(why)
	}
	dir := t.TempDir()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // which ends with this function, and its mounts with it
		done <- errors.Join(unix.Unshare(unix.CLONE_NEWNS), unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), inRAM(t, dir))
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func inRAM(t *testing.T, dir string) error {
	old := func(source, target, kind string, flags uintptr, options string) error {
		if strings.Contains(options, "noswap") {
			return unix.EINVAL
		}
		return unix.Mount(source, target, kind, flags, options)
	}
	if err := mountRAM(dir, old); err != nil {
		return err
	}
	var disk unix.Statfs_t
	info, err := os.Stat(dir)
	if err := errors.Join(err, unix.Statfs(dir, &disk)); err != nil {
		return err
	}
	if disk.Type != unix.RAMFS_MAGIC || info.Mode().Perm() != 0o700 {
		t.Errorf("type %x, mode %v", disk.Type, info.Mode())
	}
	top, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = top.Close() }()
	big := strings.Repeat("x", 512<<10)
	for name, follows := range map[string]bool{"0": false, "1": true} {
		if err := writeMount(top, name, map[string][]byte{"key": []byte(big)}, runtimespec.Owner{UID: 7, GID: 8, Mode: 0o440}, specs.User{UID: 5, GID: 6}, follows); err != nil {
			return err
		}
		from, to := filepath.Join(dir, name), t.TempDir()
		if err := errors.Join(unix.Mount(from, to, "", unix.MS_BIND, ""), unix.Mount("", to, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")); err != nil {
			return err
		}
		file := filepath.Join(to, "key")
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		if info, err = os.Stat(file); err != nil {
			return err
		}
		if who := info.Sys().(*syscall.Stat_t); string(text) != big || info.Mode() != 0o440 || who.Uid != 7 || who.Gid != 8 {
			t.Errorf("%s: %d bytes, %v, %d:%d", name, len(text), info.Mode(), who.Uid, who.Gid)
		}
		if err := os.WriteFile(file, nil, 0o600); !errors.Is(err, unix.EROFS) {
			t.Errorf("%s is written to: %v", name, err)
		}
	}
	return nil
}
