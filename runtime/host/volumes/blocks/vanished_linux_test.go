package blocks

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestVanishedAcrossAReboot(t *testing.T) {
	dir := t.TempDir()
	var st unix.Stat_t
	check(t, unix.Stat(dir, &st))
	now, earlier := Time{st.Mtim.Sec, st.Mtim.Nsec}, Time{Sec: 1}
	for name, x := range map[string]struct {
		dirTime, fileTime Time
		inode             uint64
		want              string
	}{
		"dropped by a repair":        {now, earlier, 5, "a"},
		"deleted":                    {earlier, Time{}, 5, ""},
		"created before a power cut": {now, now, 5, ""},
		"renamed before a power cut": {now, earlier, 6, ""},
	} {
		c := &capture{Tree: Tree{Dir: dir}, fsType: unix.EXT4_SUPER_MAGIC}
		c.Base = &Index{[]*Entry{{Mtime: x.dirTime, Stamp: Stamp{st.Ino, 1}}, {Path: "a", Mtime: x.fileTime, Stamp: Stamp{x.inode, 1}}}}
		c.index = &Index{[]*Entry{{Mtime: now}, {Path: "b", Stamp: Stamp{6, 1}}}}
		if got := c.vanished(); got != x.want {
			t.Errorf("%s: vanished = %q, want %q", name, got, x.want)
		}
	}
}
