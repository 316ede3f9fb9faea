package containers

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMountedFrom(t *testing.T) {
	const text = `36 35 8:1 /data /var/lib/db\040one rw,noatime shared:1 - ext4 /dev/sda1 rw
37 35 0:40 /data /btrfs rw - btrfs /dev/sdb rw
38 35 8:1 /data /read ro - ext4 /dev/sda1 rw
39 35 0:41 / /away rw - nfs4 server:/ rw
`
	if got, known := mountPointsOf(strings.NewReader(text), unix.Mkdev(8, 1), true); !known || !slices.Equal(got, []string{"/var/lib/db one", "/btrfs"}) {
		t.Errorf("%v %v", got, known)
	}
	if got, known := mountPointsOf(strings.NewReader(text), unix.Mkdev(0, 52), false); !known || !slices.Equal(got, []string{"/btrfs"}) {
		t.Errorf("%v %v", got, known)
	}
}
