package cgroups

import (
	"os"
	"strconv"
	"strings"

	"warren.io/warren/runtime/host"
)

// blockDevices has a link for each device number. Tests replace it.
var blockDevices = "/sys/dev/block"

func readUnifiedDisk(dir string, c *host.Counters) {
	read, wrote := traffic{}, traffic{}
	for _, words := range readFields(dir, "io.stat") { // 8:0 rbytes=1 wbytes=2 rios=3 ...
		device := ""
		for _, word := range words {
			switch name, value, isCounter := strings.Cut(word, "="); {
			case !isCounter: // some kernels put idle devices at the start of the next device's line
				device = word
			case name == "rbytes":
				read.add(device, value, 0)
			case name == "wbytes":
				wrote.add(device, value, mirrorsOf(device))
			}
		}
	}
	c.Read, c.Wrote = c.Read+read.total(), c.Wrote+wrote.total()
}

func readDisk(dir string, c *host.Counters) {
	read, wrote := traffic{}, traffic{}
	for _, words := range readFields(dir, "blkio.throttle.io_service_bytes") { // 8:0 Read 1
		switch {
		case len(words) != 3:
		case words[1] == "Read":
			read.add(words[0], words[2], 0)
		case words[1] == "Write":
			wrote.add(words[0], words[2], mirrorsOf(words[0]))
		}
	}
	c.Read, c.Wrote = c.Read+read.total(), c.Wrote+wrote.total()
}

// traffic is the bytes of a group in one direction, by the level of the device.
type traffic map[int]int64

// add counts the bytes of a device, and takes the extra copies that it makes of them off the levels beneath it.
func (t traffic) add(device, bytes string, copies int64) {
	n, _ := strconv.ParseInt(bytes, 10, 64)
	if n <= 0 {
		return
	}
	level := levelOf(blockDevices + "/" + device)
	t[level] += n
	for beneath := 0; copies > 0 && beneath < level; beneath++ {
		t[beneath] -= copies * n
	}
}

// mirrorsOf returns how many members a RAID 1 has besides the first, or 0 for another device.
func mirrorsOf(device string) int64 {
	dir := blockDevices + "/" + device
	kind, _ := os.ReadFile(dir + "/md/level")
	if string(kind) != "raid1\n" {
		return 0
	}
	members, _ := os.ReadDir(dir + "/slaves")
	return int64(len(members) - 1)
}

// total returns the traffic of the busiest level. With LVM, LUKS, RAID or a loop device, the same bytes pass several
// levels. The lowest alone would not do: what a thread of the kernel passes down is not always charged to the group.
func (t traffic) total() (most int64) {
	for _, n := range t {
		most = max(most, n)
	}
	return most
}

// loopLevel is above that of any device on which the file of a loop device may lie.
const loopLevel = 100

// levelOf returns 0 for a disk, and for a stacked device more than for those beneath it. dir is its place in sysfs.
func levelOf(dir string) (level int) {
	if _, err := os.Stat(dir + "/partition"); err == nil {
		dir += "/.." // filepath.Join would not follow the link
	}
	if _, err := os.Stat(dir + "/loop"); err == nil {
		return loopLevel
	}
	beneath, _ := os.ReadDir(dir + "/slaves")
	for _, device := range beneath {
		level = max(level, 1+levelOf(dir+"/slaves/"+device.Name()))
	}
	return level
}
