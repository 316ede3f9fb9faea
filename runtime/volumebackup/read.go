package volumebackup

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/klauspost/compress/zstd"

	"warren.io/warren/runtime/encryption"
)

// Reader reads a backup.
type Reader struct {
	from   io.Reader
	Blocks *encryption.Blocks
	About  About
	next   uint32
	at     int64
}

// Open reads the header and the About of a backup, with the first matching passphrase.
func Open(r io.Reader, passphrases ...string) (*Reader, error) {
	return open(r, func(head []byte) (*encryption.Blocks, error) { return encryption.OpenBlocks(head, passphrases...) })
}

// OpenWithKey is like Open, with the key of the backup.
func OpenWithKey(r io.Reader, key []byte) (*Reader, error) {
	return open(r, func(head []byte) (*encryption.Blocks, error) { return encryption.OpenBlocksWithKey(head, key) })
}

func open(r io.Reader, unlock func([]byte) (*encryption.Blocks, error)) (*Reader, error) {
	head := make([]byte, encryption.BlockHeaderSize)
	n, err := io.ReadFull(r, head)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	b, err := unlock(head[:n])
	if err != nil {
		return nil, err
	}
	in := &Reader{from: bufio.NewReaderSize(r, 64<<10), Blocks: b, at: int64(n)}
	f, err := readFrame(in.from, 0, in.at, nil)
	if err != nil {
		return nil, err
	}
	unzip, err := newDecoder()
	if err != nil {
		return nil, err
	}
	defer unzip.Close()
	about, err := f.open(b, unzip, nil)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(about, &in.About); err != nil {
		return nil, fmt.Errorf("%w: decode header: %w", encryption.ErrDamaged, err)
	}
	if in.About.Format < 1 || in.About.Format > Format {
		return nil, fmt.Errorf("has format %d, but this version of warren reads formats up to %d; use warren %s", in.About.Format, Format, in.About.Warren)
	}
	in.next, in.at = 1, in.at+f.size()
	return in, nil
}

// Resume returns a Reader for the blocks of a backup from first on, where r begins.
func Resume(r io.Reader, b *encryption.Blocks, first uint32) *Reader {
	return &Reader{from: bufio.NewReaderSize(r, 64<<10), Blocks: b, next: first}
}

func (f *frame) open(b *encryption.Blocks, unzip *zstd.Decoder, into []byte) ([]byte, error) {
	packed, err := b.Open(f.data, f.place())
	if err != nil {
		return nil, f.damaged(err)
	}
	if f.plain {
		return append(into[:0], packed...), nil
	}
	plain, err := decompress(unzip, into, packed)
	if err != nil {
		return nil, f.damaged(fmt.Errorf("%w: %w", encryption.ErrDamaged, err))
	}
	return plain, nil
}

// each decrypts all remaining blocks and calls take with them in order. It fails if the last one is missing.
func (r *Reader) each(ctx context.Context, take func(m *backupBlock) error) error {
	unzip, err := newDecoder()
	if err != nil {
		return err
	}
	defer unzip.Close()
	sealed, plain := sync.Pool{New: func() any { return []byte(nil) }}, sync.Pool{New: func() any { return []byte(nil) }}
	return pipeline(ctx, workers(), func(give func(*backupBlock) error) error {
		for {
			f, err := readFrame(r.from, r.next, r.at, sealed.Get().([]byte)) //nolint:forcetypeassert // as New makes them
			if err != nil {
				return err
			}
			r.next, r.at = r.next+1, r.at+f.size()
			if err := give(&backupBlock{frame: f}); err != nil {
				return err
			}
			if f.last {
				return r.checkEOF()
			}
		}
	}, func(m *backupBlock) (err error) {
		m.block, err = m.open(r.Blocks, unzip, plain.Get().([]byte)) //nolint:forcetypeassert // as New makes them
		return err
	}, func(m *backupBlock) error {
		err := take(m)
		sealed.Put(m.data[:0]) //nolint:staticcheck // a slice's header is nothing beside a block
		plain.Put(m.block[:0]) //nolint:staticcheck // as above
		return err
	})
}

func (r *Reader) checkEOF() error {
	var b [1]byte
	switch _, err := io.ReadFull(r.from, b[:]); {
	case err == nil:
		return fmt.Errorf("%w: unexpected data after its end, at byte %d", encryption.ErrDamaged, r.at)
	case errors.Is(err, io.EOF):
		return nil
	default:
		return err
	}
}

// apply passes the records of a block to a sink. After the last block the totals must match.
func (t *Totals) apply(m *backupBlock, to Sink) error {
	if !m.last {
		if err := decode(m.block, to, t); errors.Is(err, errRecord) {
			return m.damaged(err)
		} else if err != nil {
			return err
		}
		return nil
	}
	var want Totals
	if err := json.Unmarshal(m.block, &want); err != nil {
		return m.damaged(fmt.Errorf("%w: decode trailer: %w", encryption.ErrDamaged, err))
	}
	if *t != want {
		return fmt.Errorf("%w: it has %d files with %d bytes, but its trailer lists %d with %d", encryption.ErrDamaged, t.Entries, t.Bytes, want.Entries, want.Bytes)
	}
	return nil
}

// Verify reads everything that remains, and writes nothing.
func (r *Reader) Verify(ctx context.Context) (Totals, error) { return r.Walk(ctx, Discard) }

// RestoreProgress is the progress of a restore. The zero value is its beginning.
type RestoreProgress struct {
	Next  uint32 `json:"next"`  // first block that was not written yet
	Ended bool   `json:"ended"` // there are no more blocks
	Totals
}

// FindEnd finds out how much there is of an interrupted backup: it returns the next block, and its offset. What follows there is damaged or
// incomplete. With end nothing is missing.
func (r *Reader) FindEnd(ctx context.Context) (next uint32, at int64, end bool, err error) {
	next, at = r.next, r.at
	err = r.each(ctx, func(m *backupBlock) error {
		next, at, end = m.number+1, m.at+m.size(), m.last
		return nil
	})
	if errors.Is(err, encryption.ErrTruncated) || errors.Is(err, encryption.ErrDamaged) {
		err = nil
	}
	return next, at, end, err
}

// VerifyFile reads a whole backup from its start, as a restore does.
func VerifyFile(ctx context.Context, f io.ReaderAt, key []byte) error {
	r, err := OpenWithKey(io.NewSectionReader(f, 0, math.MaxInt64), key)
	if err == nil {
		_, err = r.Verify(ctx)
	}
	return err
}
