//go:build linux

package reflink

import (
	"cmp"
	"slices"
)

// Unwritten returns where on the device the blocks are that a file has allocated between two offsets, but never written.
// They are in the order of the device.
func Unwritten(fd int, start, end int64) (all []Range, err error) {
	x := &extents{fd: fd, blockSize: 1}
	for offset := start; offset < end; {
		e, err := x.at(offset)
		if err != nil {
			return nil, err
		}
		if isHole := e.physical == 0; e.flags == extentUnwritten && !isHole && !e.shared {
			all = append(all, Range{Start: e.physical + offset - e.start, End: e.physical + min(e.end, end) - e.start})
		}
		offset = e.end
	}
	slices.SortFunc(all, func(a, b Range) int { return cmp.Compare(a.Start, b.Start) })
	return all, nil
}
