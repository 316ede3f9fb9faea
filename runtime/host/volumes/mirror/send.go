//go:build linux

package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
)

// sender serves one pass of Receive.
type sender struct {
	*pass
	f     *frames
	known cursor
	links map[file]string // first names of files with hard links
	buf   []byte
	seed  uint64
}

// Send sends the changes of a tree to the other end of conn, where Receive runs.
func Send(ctx context.Context, top string, conn io.ReadWriter) (Stats, error) {
	s := &sender{pass: &pass{}, f: framesOver(conn), links: map[file]string{}, buf: make([]byte, chunk)}
	err := s.run(ctx, top)
	if err != nil && ctx.Err() == nil {
		_ = s.f.put(msgError, []byte(err.Error())) // the connection may be broken, too
	}
	return s.stats, errors.Join(err, s.f.out.Flush())
}

func (s *sender) run(ctx context.Context, top string) error {
	hello := make([]byte, len(format)+9)
	if _, err := io.ReadFull(s.f.in, hello); err != nil {
		return err
	}
	if string(hello[:len(format)]) != format {
		return errFrame
	}
	s.Last, s.seed = hello[len(format)] != 0, binary.LittleEndian.Uint64(hello[len(format)+1:])
	s.known.frames = &frames{in: s.f.in}
	if err := s.begin(top); err != nil {
		return err
	}
	if err := Walk(ctx, top, func(e *Entry) error { return withPath(e, s.visit(ctx, e)) }, func(e *Entry) error { return withPath(e, s.leave(e)) }); err != nil {
		return err
	}
	return s.f.put(msgEnd)
}

func (s *sender) visit(ctx context.Context, e *Entry) (err error) {
	s.stats.Files++
	if e.Is(unix.S_IFDIR) {
		return s.f.put(msgDirectory, text(nil, e.name))
	}
	if id := (file{uint64(e.Stat.Dev), e.Stat.Ino}); e.Stat.Nlink > 1 { //nolint:unconvert // as wide as the machine has it
		if first, met := s.links[id]; met {
			return s.f.put(msgLink, text(text(nil, e.name), first))
		}
		defer func() {
			if err == nil { // otherwise the copy does not get this name
				s.links[id] = e.Path
			}
		}()
	}
	if e.Is(unix.S_IFREG) {
		s.stats.Bytes += e.Stat.Size
		return s.file(ctx, e)
	}
	facts, err := e.encode()
	if err != nil {
		return err
	}
	return s.f.put(msgOther, facts)
}

func (s *sender) leave(e *Entry) error {
	facts, err := e.encode()
	if err != nil {
		return err
	}
	return s.f.put(msgLeave, facts)
}

func (s *sender) file(ctx context.Context, e *Entry) error {
	st := &e.Stat
	k, err := s.known.find(e.Path)
	if err != nil {
		return err
	}
	if k != nil && k.settled && k.ino == st.Ino && k.size == st.Size && k.mtime == st.Mtim && k.ctime == st.Ctim {
		return s.f.put(msgSame, text(nil, e.name))
	}
	if k != nil && k.ino != 0 && k.ino != st.Ino {
		k = nil
	}
	fd, err := e.Open()
	if err != nil {
		return err
	}
	defer unix.Close(fd) //nolint:errcheck // it was read only
	facts, err := e.encode()
	if err != nil {
		return err
	}
	now := fileBlocks{path: "", ino: st.Ino, size: st.Size, mtime: st.Mtim, ctime: st.Ctim, settled: s.hasChangeTimes && before(st.Ctim, s.began)}
	there := byte(0)
	if k != nil {
		there = 1
	}
	s.stats.Changed++
	if err := s.f.put(msgFile, now.encode([]byte{there}), facts); err != nil {
		return err
	}
	return s.data(ctx, fd, st.Size, k)
}

// data sends the blocks that differ.
func (s *sender) data(ctx context.Context, fd int, size int64, k *fileBlocks) error {
	var had []block
	if k != nil {
		had = k.blocks
	}
	hole := func(before int64) error { // the other side has data where there is a hole now
		for len(had) > 0 && had[0].number < before {
			if err := s.f.put(msgHole, binary.AppendUvarint(nil, uint64(had[0].number))); err != nil { //nolint:gosec // never below zero
				return err
			}
			had = had[1:]
		}
		return nil
	}
	for at := int64(0); at < size; {
		data, end := nextSegment(fd, at, size)
		for n := max(data/chunk, at/chunk); n*chunk < end; n++ {
			if err := errors.Join(ctx.Err(), hole(n)); err != nil {
				return err
			}
			var sum uint64
			if len(had) > 0 && had[0].number == n {
				sum, had = had[0].sum, had[1:]
			}
			if err := s.block(fd, n, size, sum); err != nil {
				return err
			}
			at = (n + 1) * chunk
		}
		at = max(at, end)
	}
	return hole(size/chunk + 1)
}

func (s *sender) block(fd int, n, size int64, had uint64) error {
	got, err := read(fd, s.buf[:min(chunk, size-n*chunk)], n*chunk)
	if err != nil {
		return fmt.Errorf("read file: %w", err)
	}
	is := s.buf[:got]
	s.stats.Read += int64(got)
	if had != 0 && blockSum(s.seed, is) == had {
		return nil
	}
	s.stats.Written += int64(got)
	return s.f.put(msgBlock, binary.AppendUvarint(nil, uint64(n)), is) //nolint:gosec // never below zero
}

// blockSum returns the checksum of a block, never 0. The seed is secret, so that writers of the tree cannot create two blocks with the same checksum.
func blockSum(seed uint64, data []byte) uint64 {
	d := xxhash.NewWithSeed(seed)
	_, _ = d.Write(data)
	return max(d.Sum64(), 1)
}
