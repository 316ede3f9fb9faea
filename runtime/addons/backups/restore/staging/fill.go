package staging

import (
	"context"
	"errors"
	"io"
	"slices"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/volumebackup"
)

// FillFromFile completes the folder "data" of a directory from a backup file, syncs it, and returns its size. from returns
// the blocks from a number on. Files with the same ID must have the same blocks.
func FillFromFile(ctx context.Context, dir string, id []byte, b *encryption.Blocks,
	from func(next uint32) (io.ReadCloser, error)) (size int64, err error) {
	a, err := begin(ctx, dir, id)
	if err != nil {
		return 0, err
	}
	err = a.end(a.receive(ctx, b, from))
	return a.at.Bytes, err
}

func (a *attempt) receive(ctx context.Context, b *encryption.Blocks, from func(uint32) (io.ReadCloser, error)) error {
	if a.at.Ended {
		return nil
	}
	a.at.Next = max(a.at.Next, 1) // block 0 only describes the backup
	in, err := from(a.at.Next)
	if err != nil {
		return err
	}
	err = a.unpack(func(to volumebackup.Sink) error {
		return volumebackup.Resume(in, b, a.at.Next).RestoreTo(ctx, to, &a.at.RestoreProgress, func() error {
			if err := volumes.CheckSpace(0, a.dir); err != nil {
				return err
			}
			return a.saveIfDue()
		})
	})
	return errors.Join(err, in.Close())
}

// FillFromWalk is like FromFile for the walk of a backup in a repository. Walks with the same ID must make the same calls.
// It calls progress whenever data has been fetched.
func FillFromWalk(ctx context.Context, dir string, id []byte, walk func(volumebackup.Sink) error,
	progress func(written int64) error) error {
	// The same backup can come as a file, too, whose positions mean something else.
	a, err := begin(ctx, dir, slices.Concat([]byte("calls of "), id))
	if err != nil {
		return err
	}
	return a.end(a.walk(walk, progress))
}

func (a *attempt) walk(walk func(volumebackup.Sink) error, progress func(int64) error) error {
	return a.unpack(func(to volumebackup.Sink) error {
		return walk(&resumingSink{attempt: a, to: to, done: a.at.Steps, progress: progress})
	})
}

func (a *attempt) unpack(fill func(volumebackup.Sink) error) error {
	return volumebackup.Unpack(dataIn(a.dir), func(to volumebackup.Sink) error { return fill(summingSink{to, a}) })
}

// summingSink notes the checksums of what it writes, for the next checkpoint, and the writes that fail.
type summingSink struct {
	volumebackup.Sink
	attempt *attempt
}

// Data implements volumebackup.Sink.
func (s summingSink) Data(path string, offset int64, data []byte) error {
	if err := s.attempt.onDisk(s.Sink.Data(path, offset, data)); err != nil {
		return err
	}
	s.attempt.at.addPiece(path, offset, data)
	return nil
}

// Dir implements volumebackup.Sink.
func (s summingSink) Dir(path string) error { return s.attempt.onDisk(s.Sink.Dir(path)) }

// End implements volumebackup.Sink.
func (s summingSink) End(e volumebackup.Entry) error { return s.attempt.onDisk(s.Sink.End(e)) }

// Link implements volumebackup.Sink.
func (s summingSink) Link(path, target string) error {
	return s.attempt.onDisk(s.Sink.Link(path, target))
}

// resumingSink counts the calls of a walk, and drops those that an earlier attempt has carried out.
type resumingSink struct {
	attempt  *attempt
	to       volumebackup.Sink
	done     int64 // calls that are still to be dropped
	progress func(int64) error
}

func (s *resumingSink) drops() bool {
	if s.done == 0 {
		return false
	}
	s.done--
	return true
}

func (s *resumingSink) step(bytes int, write func() error) error {
	if s.drops() {
		return nil
	}
	a := s.attempt
	if err := a.onDisk(write()); err != nil {
		return err
	}
	a.at.Steps++
	a.at.Bytes += int64(bytes)
	return a.saveIfDue()
}

// Skip implements repository.Skipper.
func (s *resumingSink) Skip(string, int64, int) (bool, error) { return s.drops(), nil }

// Dir implements volumebackup.Sink.
func (s *resumingSink) Dir(path string) error {
	return s.step(0, func() error { return s.to.Dir(path) })
}

// Data implements volumebackup.Sink.
func (s *resumingSink) Data(path string, offset int64, data []byte) error {
	if err := s.progress(s.attempt.at.Bytes); err != nil {
		return err
	}
	return s.step(len(data), func() error {
		if err := volumes.CheckWrite(len(data), s.attempt.dir); err != nil {
			return err
		}
		return s.to.Data(path, offset, data)
	})
}

// End implements volumebackup.Sink.
func (s *resumingSink) End(e volumebackup.Entry) error {
	return s.step(0, func() error { return s.to.End(e) })
}

// Link implements volumebackup.Sink.
func (s *resumingSink) Link(path, target string) error {
	return s.step(0, func() error { return s.to.Link(path, target) })
}
