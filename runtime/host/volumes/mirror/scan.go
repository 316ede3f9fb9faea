//go:build linux

package mirror

import (
	"bufio"
	"context"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// scan creates the list from the copy itself, if there is none.
func (c Copy) scan(ctx context.Context, seed uint64) error {
	at := filepath.Join(c.Notes, noteList)
	if isWholeList(at) {
		return nil
	}
	out, err := os.Create(filepath.Join(c.Notes, noteNext))
	if err != nil {
		return err
	}
	defer out.Close()
	f, met, buf := &frames{out: bufio.NewWriter(out)}, map[uint64]bool{}, make([]byte, chunk)
	err = Walk(ctx, c.Dir, func(e *Entry) error {
		if !e.Is(unix.S_IFREG) || met[e.Stat.Ino] {
			return nil
		}
		if e.Stat.Nlink > 1 {
			met[e.Stat.Ino] = true
		}
		k, err := scanFile(ctx, e, seed, buf)
		if err != nil {
			return err
		}
		return k.write(f)
	}, nil)
	if err := errors.Join(err, f.put(listEnd), f.out.Flush(), out.Sync()); err != nil {
		return err
	}
	return os.Rename(out.Name(), at)
}

// isWholeList reports whether a list exists and has its end. A pass that fills the disk leaves one without, and the
// sender would wait for the rest for ever.
func isWholeList(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	list := &frames{in: bufio.NewReaderSize(f, 64<<10)}
	for {
		if kind, _, err := list.get(); err != nil || kind == listEnd {
			return err == nil
		}
	}
}

// scanFile returns the blocks of a file that may be incomplete.
func scanFile(ctx context.Context, e *Entry, seed uint64, buf []byte) (*fileBlocks, error) {
	k := &fileBlocks{path: e.Path, size: e.Stat.Size}
	fd, err := e.Open()
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd) //nolint:errcheck // it was read only
	for at := int64(0); at < k.size; {
		data, end := nextSegment(fd, at, k.size)
		for n := max(data/chunk, at/chunk); n*chunk < end; n++ {
			got, err := read(fd, buf[:min(chunk, k.size-n*chunk)], n*chunk)
			if err := errors.Join(err, ctx.Err()); err != nil {
				return nil, err
			}
			k.blocks = append(k.blocks, block{n, blockSum(seed, buf[:got])})
			at = (n + 1) * chunk
		}
		at = max(at, end)
	}
	return k, nil
}
