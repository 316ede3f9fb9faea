package cgroups

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/runtime/host"
)

func TestStackedDisksCountOnce(t *testing.T) {
	const disk, stick, raid, luks, lvm, loop = "8:0", "8:16", "9:0", "253:0", "253:1", "7:0"
	defer func(was string) { blockDevices = was }(blockDevices)
	blockDevices = write(t, map[string]string{
		disk + "/sda1/partition": "1", raid + "/md0p1/partition": "1", loop + "/loop/backing_file": "/volumes.img",
	})
	for upper, lower := range map[string]string{raid: disk + "/sda1", luks: raid + "/md0p1", lvm: luks} {
		dir := filepath.Join(blockDevices, upper, "slaves")
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("../../"+lower, dir+"/lower"); err != nil {
			t.Fatal(err)
		}
	}
	for name, byDevice := range map[string]map[string]int{
		"two disks":               {disk: 7, stick: 3},
		"all levels are charged":  {loop: 10, lvm: 10, luks: 10, raid: 10, disk: 10},
		"the disk is not charged": {lvm: 10, luks: 10, disk: 0},
		"a stack and a stick":     {raid: 7, disk: 7, stick: 3},
		"a pool and its disk":     {loop: 4, disk: 10},
	} {
		files := map[string]string{}
		for device, n := range byDevice {
			files["io.stat"] += fmt.Sprintf("7:9 %s rbytes=%d wbytes=%d rios=1\n", device, n, 2*n)
			files["blkio.throttle.io_service_bytes"] += fmt.Sprintf("%s Read %d\n%s Write %d\n", device, n, device, 2*n)
		}
		dir := write(t, files)
		for _, h := range []hierarchy{{dir: dir, unified: true}, {dir: dir, controllers: []string{"blkio"}}} {
			if got, want := readCounters([]hierarchy{h}, "/"), (host.Counters{Read: 10, Wrote: 20}); got != want {
				t.Errorf("%s, unified = %t: %+v, want %+v", name, h.unified, got, want)
			}
		}
	}
}

func TestMirroredWritesCountOnce(t *testing.T) {
	defer func(was string) { blockDevices = was }(blockDevices)
	blockDevices = write(t, map[string]string{"9:0/md/level": "raid1\n", "9:0/slaves/sda": "", "9:0/slaves/sdb": ""})
	dir := write(t, map[string]string{"io.stat": "9:0 rbytes=10 wbytes=20\n" +
		"8:0 rbytes=6 wbytes=20\n8:16 rbytes=4 wbytes=20\n8:32 rbytes=1 wbytes=2\n"}) // the last is no member
	got, want := readCounters([]hierarchy{{dir: dir, unified: true}}, "/"), host.Counters{Read: 11, Wrote: 22}
	if got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
