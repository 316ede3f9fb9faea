package volumebackup

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"warren.io/warren/runtime/internal/osfile"
)

// packer fills blocks with records. The data of the blocks before the first one wanted is not read.
type packer struct {
	ctx    context.Context
	first  uint32
	number uint32 // of the present block
	block  []byte
	emit   func(number uint32, block []byte) ([]byte, error) // returns a buffer for the next block
	Totals
}

// wanted reports whether the present block will be written.
func (p *packer) wanted() bool { return p.number >= p.first }

// left returns the space in the present block.
func (p *packer) left() int { return blockSize - len(p.block) }

// flush completes the present block.
func (p *packer) flush() (err error) {
	if len(p.block) == 0 {
		return nil
	}
	if err := p.ctx.Err(); err != nil {
		return err
	}
	if p.wanted() {
		p.block, err = p.emit(p.number, p.block)
	}
	p.number, p.block = p.number+1, p.block[:0]
	return err
}

// put appends a record, which is never split.
func (p *packer) put(record []byte) error {
	if len(record) > maxBlock {
		return errors.New("its attributes are too large for a backup")
	}
	if len(record) > p.left() {
		if err := p.flush(); err != nil {
			return err
		}
	}
	p.block = append(p.block, record...)
	return nil
}

// extent reads a part of a file directly into blocks. r begins at from.
func (p *packer) extent(r io.ReaderAt, name string, from, to int64) error {
	for start := from; from < to; {
		head := 1 + 3*numberBytes + len(name)
		if p.left() < head+int(min(to-from, leastData)) {
			if err := p.flush(); err != nil {
				return err
			}
		}
		n := int(min(to-from, int64(p.left()-head)))
		b := text(append(p.block, recordData), name)
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(from)), uint64(n))
		at := len(b)
		b = b[:at+n] // within its capacity
		if p.wanted() {
			if got, err := r.ReadAt(b[at:], from-start); got < n {
				return errors.Join(fmt.Errorf("it ended at byte %d of %d: it changed while being read", from+int64(got), to), osfile.IgnoreEOF(err))
			}
		}
		p.block, from = b, from+int64(n)
		p.Bytes += int64(n)
	}
	return nil
}
