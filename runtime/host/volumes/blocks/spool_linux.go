package blocks

import (
	"bytes"
	"context"
	"os"
)

// spool holds the blocks of the last pass, so that frozen writers never wait for the sink.
type spool struct {
	dir     string
	reserve func(int64) error

	blocks []spooled
	size   int
	file   *os.File
}

// spooled is a block in a spool. If it has no data, that is next in the file.
type spooled struct {
	Block
	length int
}

func (s *spool) add(b Block) (err error) {
	data := b.Data
	s.size += len(data)
	if s.size <= spoolMemory {
		b.Data = bytes.Clone(data)
	} else {
		b.Data = nil
		err = s.write(data)
	}
	s.blocks = append(s.blocks, spooled{b, len(data)})
	return err
}

func (s *spool) write(data []byte) error {
	err := s.reserve(Size)
	if err == nil && s.file == nil {
		s.file, err = tempFile(s.dir)
	}
	if err == nil {
		_, err = s.file.Write(data)
	}
	return err
}

func (s *spool) drain(ctx context.Context, sink Sink) error {
	buffer, at := make([]byte, Size), int64(0)
	for _, b := range s.blocks {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if b.Data == nil {
			b.Data = buffer[:b.length]
			if _, err := s.file.ReadAt(b.Data, at); err != nil {
				return err
			}
			at += int64(b.length)
		}
		if err := sink(b.Block); err != nil {
			return err
		}
	}
	s.blocks = nil
	return nil
}

func (s *spool) close() {
	if s.file != nil {
		s.file.Close()
	}
}
