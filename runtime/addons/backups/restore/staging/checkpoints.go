package staging

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"time"

	"warren.io/warren/runtime/host/volumes/unfinished"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/volumebackup"
)

// checkpoint is a position in a source. Everything before it was synced.
type checkpoint struct {
	Source []byte `json:"head"`
	// Steps is the position in a walk, and Next that in a backup file.
	Steps int64 `json:"steps,omitempty"`
	volumebackup.RestoreProgress
	// Pieces were written since the previous checkpoint.
	Pieces []piece `json:"pieces,omitempty"`
}

// piece is a range of a file, with the checksum of its content.
type piece struct {
	Path   []byte `json:"path"` // not always UTF-8
	Offset int64  `json:"offset"`
	Size   int64  `json:"size"`
	CRC    uint32 `json:"crc"`
}

func (c *checkpoint) addPiece(path string, offset int64, data []byte) {
	if n := len(c.Pieces); n == 0 || !c.Pieces[n-1].endsAt(path, offset) {
		c.Pieces = append(c.Pieces, piece{Path: []byte(path), Offset: offset})
	}
	p := &c.Pieces[len(c.Pieces)-1]
	p.Size += int64(len(data))
	p.CRC = crc32.Update(p.CRC, crc32.IEEETable, data)
}

func (p piece) endsAt(path string, offset int64) bool {
	return string(p.Path) == path && p.Offset+p.Size == offset
}

// isIn reports whether a tree has the content of the piece.
func (p piece) isIn(tree *os.Root, buf []byte) bool {
	// A backup can put a device in the place of a file, and opening that could have effects.
	if info, err := tree.Lstat(string(p.Path)); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := tree.Open(string(p.Path))
	if err != nil {
		return false
	}
	defer f.Close()
	sum := crc32.NewIEEE()
	n, _ := io.CopyBuffer(sum, io.NewSectionReader(f, p.Offset, p.Size), buf) // an error leaves n short
	return n == p.Size && sum.Sum32() == p.CRC
}

// lastIntact returns the last checkpoint of a source up to which a tree has all pieces, and where it ends in the file.
// If there is none, that is 0.
func lastIntact(ctx context.Context, file io.Reader, source []byte, dir string) (last checkpoint, end int64, err error) {
	last.Source = source
	tree, err := os.OpenRoot(dir)
	if err != nil {
		return last, 0, osfile.IgnoreMissing(err)
	}
	defer tree.Close()
	buf := make([]byte, 256<<10)
	for in := json.NewDecoder(file); ctx.Err() == nil; end = in.InputOffset() {
		var c checkpoint
		if in.Decode(&c) != nil || !bytes.Equal(c.Source, source) {
			break
		}
		for _, p := range c.Pieces {
			if !p.isIn(tree, buf) {
				return last, end, nil
			}
		}
		last, last.Pieces = c, nil
	}
	return last, end, ctx.Err()
}

// rewind drops the checkpoints that cannot be trusted, and returns the last of the others, if there is one.
func rewind(ctx context.Context, dir string, source []byte) (last checkpoint, found bool, err error) {
	f, err := os.OpenFile(filepath.Join(dir, unfinished.CheckpointsFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return last, false, err
	}
	defer f.Close()
	last, end, err := lastIntact(ctx, f, source, dataIn(dir))
	if err != nil {
		return last, false, err
	}
	return last, end > 0, errors.Join(f.Truncate(end), f.Sync())
}

// appendTo adds the checkpoint to those of a directory, whose time then shows that the restore is alive.
func (c *checkpoint) appendTo(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, unfinished.CheckpointsFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(c), f.Sync(), f.Close(), os.Chtimes(dir, time.Time{}, time.Now()))
}
