//go:build linux

package reflink

// Exclusive returns how many bytes of a file, up to an offset, are in written blocks that no other file has.
func Exclusive(fd int, end int64) (sum int64, _ error) {
	x := &extents{fd: fd, blockSize: 1}
	for offset := int64(0); offset < end; {
		e, err := x.at(offset)
		if err != nil {
			return 0, err
		}
		if e.flags == 0 && !e.shared {
			sum += min(e.end, end) - offset
		}
		offset = e.end
	}
	return sum, nil
}
