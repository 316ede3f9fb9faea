package node

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const mebibyte meta.Bytes = 1 << 20

// describeDisk reports the disk of the data directory. reportedSize is the size that the status had.
func (c Controller) describeDisk(s *v1.NodeStatus, reportedSize meta.Bytes) {
	if c.DiskFault != nil {
		s.DiskFault = c.DiskFault()
	}
	if c.DiskSpace == nil {
		return
	}
	s.Capacity.Disk = reportedSize
	size, free := c.DiskSpace()
	if size == 0 {
		return
	}
	if max(size-reportedSize, reportedSize-size) > size/50 { // on ZFS, the size follows the use of the pool
		s.Capacity.Disk = size
	}
	s.DiskFree = roughlyFree(s.DiskFree, free)
}

// describeVolumesDisk reports a fault also while the node has no volume that could show it.
func (c Controller) describeVolumesDisk(s *v1.NodeStatus) {
	if s.PoolObstacle = ""; c.PoolObstacle != nil {
		s.PoolObstacle = c.PoolObstacle()
	}
	if c.VolumesFault == nil {
		s.VolumesFault = v1.DiskFault{}
		return
	}
	if fault, known := c.VolumesFault(); known { // a fault from before a restart may still last
		s.VolumesFault = fault
	}
}

// roughlyFree returns the free space to report. The reported value stays while it is in a band below the truth, and
// else moves to the middle of that, so a steady node writes nothing. It is never 0, which means unknown.
func roughlyFree(reported, free meta.Bytes) meta.Bytes {
	band := max(free/10, 64*mebibyte)
	inBand := free-band <= reported && reported <= free
	if reported > 0 && inBand {
		return reported
	}
	return max((free-band/2)/mebibyte, 1) * mebibyte
}
