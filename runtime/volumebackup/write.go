package volumebackup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"

	"warren.io/warren/runtime/encryption"
)

// Source is what a backup is created from.
type Source struct {
	Dir    string // must not change meanwhile
	About  About
	Blocks *encryption.Blocks
	// First is the first block, to resume an interrupted backup. 0 means all of it, with its header.
	First uint32
	// Check passes each block through the reader before it is written, for a receiver that does not read the backup back with its key.
	Check bool
}

var errTooLarge = errors.New("the volume is too large for a backup")

// pack writes a backup with the records that fill adds.
func (s Source) pack(ctx context.Context, w io.Writer, fill func(*packer) error) (Totals, error) {
	t, err := s.write(ctx, w, fill)
	if err != nil {
		err = fmt.Errorf("write backup of volume %s: %w", s.About.Volume, err)
	}
	return t, err
}

func (s Source) write(ctx context.Context, w io.Writer, fill func(*packer) error) (t Totals, err error) {
	if s.First == 0 {
		if _, err := w.Write(s.Blocks.Header()); err != nil {
			return t, err
		}
	}
	squeezing, err := newCompressor()
	if err != nil {
		return t, err
	}
	defer squeezing.zstd.Close()
	check := checker{Source: s}
	if check.unzip, err = newDecoder(); err != nil {
		return t, err
	}
	defer check.unzip.Close()
	room, out := sync.Pool{New: func() any { return make([]byte, 0, blockSize+blockSize/16) }}, sync.Pool{New: func() any { return make([]byte, 0, blockSize+blockSize/16) }}
	err = pipeline(ctx, workers(), func(give func(*backupBlock) error) error {
		t, err = s.blocks(ctx, fill, func(number uint32, last bool, block []byte) ([]byte, error) {
			return room.Get().([]byte)[:0], give(&backupBlock{frame: frame{number: number, last: last}, block: block}) //nolint:forcetypeassert // as New makes them
		})
		return err
	}, func(m *backupBlock) error {
		spare := out.Get().([]byte) //nolint:forcetypeassert // as New makes them
		if packed := squeezing.compress(m.block, spare); packed != nil {
			spare = packed
			m.seal(s.Blocks, m.block, packed)
		} else {
			m.plain = true
			m.seal(s.Blocks, spare, m.block)
			spare = m.block
		}
		out.Put(spare) //nolint:staticcheck // a slice's header is nothing beside a block
		return nil
	}, func(m *backupBlock) error {
		if err := check.read(m.data); err != nil {
			return fmt.Errorf("it could not be restored: %w", err)
		}
		_, err := squeezing.time(func() (int, error) { return w.Write(m.data) })
		room.Put(m.data[:0]) //nolint:staticcheck // as above
		return err
	})
	return t, err
}

// checker reads the frames of a backup as a restore does, if Check is set.
type checker struct {
	Source
	unzip *zstd.Decoder
	count uint32 // of frames so far
	at    int64
	last  backupBlock // for its buffers
	Totals
}

func (c *checker) read(sealed []byte) (err error) {
	if !c.Check {
		return nil
	}
	m := &c.last
	if m.frame, err = readFrame(bytes.NewReader(sealed), c.First+c.count, c.at, m.data); err != nil {
		return err
	}
	c.count, c.at = c.count+1, c.at+m.size()
	if m.block, err = m.open(c.Blocks, c.unzip, m.block); err != nil {
		return err
	}
	if m.number == 0 || m.last && c.First > 1 { // the About has no records, and the totals include blocks that were not seen
		return nil
	}
	return c.apply(m, Discard)
}

// blocks creates the blocks from First on, before they are compressed.
func (s Source) blocks(ctx context.Context, fill func(*packer) error, emit func(number uint32, last bool, block []byte) ([]byte, error)) (Totals, error) {
	block := make([]byte, 0, blockSize+blockSize/16) // with room to encrypt it in place
	s.About.Format = Format
	if s.First == 0 {
		about, err := json.Marshal(s.About)
		if err != nil {
			return Totals{}, err
		}
		if block, err = emit(0, false, append(block, about...)); err != nil {
			return Totals{}, err
		}
	}
	p := &packer{ctx: ctx, first: s.First, number: 1, block: block}
	p.emit = func(number uint32, block []byte) ([]byte, error) {
		if number >= plainBit-1 {
			return nil, errTooLarge
		}
		return emit(number, false, block)
	}
	err := fill(p)
	if err == nil {
		err = p.flush()
	}
	if err != nil {
		return p.Totals, err
	}
	end, err := json.Marshal(p.Totals)
	if err == nil {
		_, err = emit(p.number, true, append(p.block, end...))
	}
	return p.Totals, err
}
