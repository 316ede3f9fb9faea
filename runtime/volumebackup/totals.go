package volumebackup

import (
	"encoding/json"
	"fmt"
	"io"

	"warren.io/warren/runtime/encryption"
)

// ReadTotals returns the size of a backup from its last block. It skips the others, and so does not verify them.
func ReadTotals(r io.ReadSeeker, b *encryption.Blocks) (t Totals, err error) {
	last, err := lastFrame(r)
	if err != nil {
		return t, err
	}
	unzip, err := newDecoder()
	if err != nil {
		return t, err
	}
	defer unzip.Close()
	trailer, err := last.open(b, unzip, nil)
	if err != nil {
		return t, err
	}
	if err := json.Unmarshal(trailer, &t); err != nil {
		return t, last.damaged(fmt.Errorf("%w: decode trailer: %w", encryption.ErrDamaged, err))
	}
	return t, nil
}

func lastFrame(r io.ReadSeeker) (f frame, err error) {
	for f.at = int64(encryption.BlockHeaderSize); ; f.number++ {
		if _, err := r.Seek(f.at, io.SeekStart); err != nil {
			return f, f.cut(err)
		}
		size, err := f.readHead(r)
		if err != nil {
			return f, err
		}
		if f.last {
			f.data = make([]byte, size)
			_, err = io.ReadFull(r, f.data)
			return f, f.cut(err)
		}
		f.at += frameHead + int64(size)
	}
}

// DiskSpace returns the most that the restored data takes, with a partly used block for each entry.
func (t Totals) DiskSpace() int64 { return t.Bytes + t.Entries*4096 }
