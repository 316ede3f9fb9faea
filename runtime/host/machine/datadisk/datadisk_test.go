package datadisk

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"warren.io/warren/hack/machine"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func bind(t *testing.T, from, to string) {
	t.Helper()
	if why := machine.CannotRunNodes(); why != "" {
		t.Skip(why)
	}
	must(t, os.MkdirAll(to, 0o700))
	must(t, unix.Mount(from, to, "", unix.MS_BIND, ""))
	t.Cleanup(func() { _ = unix.Unmount(to, unix.MNT_DETACH) })
}

func TestMark(t *testing.T) {
	for name, c := range map[string]struct{ mount, link string }{
		"data directory":  {mount: "lib/data"},
		"above":           {mount: "lib"},
		"volumes":         {mount: "lib/data/volumes"},
		"link":            {mount: "ssd", link: "lib/data"},
		"link of volumes": {mount: "ssd", link: "lib/data/volumes"},
	} {
		t.Run(name, func(t *testing.T) {
			top, disk := t.TempDir(), t.TempDir()
			data, at := filepath.Join(top, "lib/data"), filepath.Join(top, c.mount)
			bind(t, disk, at)
			if c.link != "" {
				link, target := filepath.Join(top, c.link), filepath.Join(at, "warren")
				must(t, errors.Join(os.Mkdir(target, 0o700), os.MkdirAll(filepath.Dir(link), 0o700), os.Symlink(target, link)))
			}
			must(t, os.MkdirAll(data, 0o700))
			must(t, Mark(data))
			must(t, check(data, false, "")) // an emptied disk starts anew

			must(t, unix.Unmount(at, unix.MNT_DETACH))
			if missing, ok := errors.AsType[*MissingError](check(data, true, "")); !ok || missing.MountPoint != at {
				t.Fatalf("missing = %v, want %s", missing, at)
			}
			must(t, check(filepath.Join(at, "other"), false, ""))
			must(t, Unmark(data))
			must(t, check(data, false, ""))

			bind(t, disk, at)
			must(t, errors.Join(Mark(data), Unmark(data), unix.Unmount(at, unix.MNT_DETACH)))
			must(t, check(data, false, ""))

			bind(t, disk, at)
			must(t, errors.Join(Mark(data), unix.Unmount(at, unix.MNT_DETACH), os.Remove(at)))
			must(t, check(data, false, ""))
		})
	}
}

func TestAutomounterRemovesMountPoint(t *testing.T) {
	defer func(dir string) { mediaDir = dir }(mediaDir)
	mediaDir = t.TempDir()
	at := filepath.Join(mediaDir, "pi/SSD")
	data := filepath.Join(at, "warren")
	bind(t, t.TempDir(), at)
	must(t, Mark(data))
	must(t, check(data, false, ""))
	must(t, errors.Join(unix.Unmount(at, unix.MNT_DETACH), os.Remove(at)))
	if missing, ok := errors.AsType[*MissingError](check(data, false, "")); !ok || missing.MountPoint != at {
		t.Fatalf("missing = %v, want %s", missing, at)
	}
	must(t, Unmark(data))
	must(t, check(data, false, ""))
}

func TestBoundOntoItself(t *testing.T) {
	data := t.TempDir()
	bind(t, data, data)
	must(t, Mark(data))
	must(t, check(data, true, ""))
}

func TestFstab(t *testing.T) {
	for _, c := range []struct {
		line                      string
		hasNode, hasVolume, waits bool
	}{
		{line: `LABEL=d TOP/my\040data/ ext4 nofail 0 2`, waits: true},
		{line: `LABEL=d TOP ext4`, waits: true},
		{line: `LABEL=d TOP ext4 noauto`},
		{line: `#LABEL=d TOP ext4 nofail`},
		{line: `LABEL=d TOP/other ext4 nofail`},
		{line: `LABEL=d / ext4 ro`},
		{line: `LABEL=d TOP ext4 nofail`, hasNode: true},
		{line: `LABEL=d TOP/my\040data/volumes ext4 nofail`, hasNode: true, waits: true},
		{line: `LABEL=d TOP/my\040data/volumes ext4 nofail`, hasNode: true, hasVolume: true},
	} {
		top := t.TempDir()
		data, fstab := filepath.Join(top, "my data"), filepath.Join(top, "fstab")
		must(t, os.WriteFile(fstab, []byte(strings.ReplaceAll(c.line, "TOP", top)), 0o600))
		if c.hasVolume {
			must(t, os.MkdirAll(filepath.Join(data, volumesFolder, "db-1"), 0o700))
		}
		if err := check(data, c.hasNode, fstab); errors.Is(err, ErrMissing) != c.waits {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
