package volumebackup

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/internal/osfile"
)

// ScanPartial finds out, without a key, how much a file has of the backup with a header: it returns the next block, and its offset. It returns 0 if
// the file is empty or has something else.
func ScanPartial(r io.Reader, head []byte) (next uint32, at int64, end bool, err error) {
	in := bufio.NewReaderSize(r, 64<<10)
	have := make([]byte, len(head))
	if _, err := io.ReadFull(in, have); err != nil || !bytes.Equal(have, head) {
		return 0, 0, false, osfile.IgnoreEOF(err)
	}
	at = int64(len(head))
	var buf []byte
	for !end {
		f, err := readFrame(in, next, at, buf)
		if errors.Is(err, encryption.ErrTruncated) || errors.Is(err, encryption.ErrDamaged) {
			break
		}
		if err != nil {
			return 0, 0, false, err
		}
		next, at, end, buf = next+1, at+f.size(), f.last, f.data
	}
	if next == 0 { // the header is written again with the first block
		at = 0
	}
	return next, at, end, nil
}

// SkipBlocks skips the blocks before one, without reading them. The header was read already.
func SkipBlocks(r io.ReadSeeker, first uint32) error {
	at, err := r.Seek(0, io.SeekCurrent)
	for n := uint32(0); n < first && err == nil; n++ {
		f, size := frame{number: n, at: at}, uint32(0)
		if size, err = f.readHead(r); err == nil {
			at, err = r.Seek(int64(size), io.SeekCurrent)
		}
	}
	return err
}

// IsBackup reports whether a file begins like the backup of a volume. It reads the beginning into head.
func IsBackup(r io.Reader, head []byte) bool {
	_, err := io.ReadFull(r, head)
	return err == nil && encryption.IsBlockHeader(head)
}
