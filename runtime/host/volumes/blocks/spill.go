package blocks

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"runtime"
	"sync"

	"warren.io/warren/apis/meta"
)

// blob is data that never changes, and need not be in memory.
type blob interface{ load() ([]byte, error) }

// blobStore keeps blobs in memory up to a budget, and the others in a nameless file.
// Indexes share blobs and have no owner, so the garbage collector says when one is free.
// The file is not mapped, since a failing disk would then end the process.
type blobStore struct {
	mu      sync.Mutex
	budget  int64
	limit   int64 // replaces the budget while the file cannot be written
	create  func() (*os.File, error)
	reserve func(n int64) error

	resident int64
	file     *spillFile
}

// blobs has the hashes of all indexes of this process. See SpillTo.
var blobs = &blobStore{budget: math.MaxInt64}

// slotUnit is the step in which the file is divided. A smaller blob takes less memory than a record of its place.
const slotUnit = 128

var (
	errIndexLost = errors.New("cannot read the index of the volume back from the disk")
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
)

// put stores a copy of data.
func (s *blobStore) put(data []byte) (blob, error) {
	size := int64(len(data))
	if size < slotUnit {
		return &residentBlob{bytes.Clone(data)}, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resident+size > s.budget {
		b, err := s.spill(data)
		if err == nil {
			return b, nil
		}
		if s.resident+size > s.limit {
			return nil, fmt.Errorf("%w, and its index cannot be written to the disk: %v", ErrTooLarge, err)
		}
	}
	b := &residentBlob{bytes.Clone(data)}
	s.resident += size
	runtime.AddCleanup(b, s.freeMemory, size)
	return b, nil
}

func (s *blobStore) freeMemory(size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resident -= size
}

func (s *blobStore) spill(data []byte) (blob, error) {
	if s.file == nil {
		f, err := s.create()
		if err != nil {
			return nil, err
		}
		s.file = &spillFile{File: f}
	}
	at, err := s.file.allocate(len(data), s.reserve)
	if err != nil {
		return nil, err
	}
	b := &spilledBlob{slot{s.file, at, len(data)}, crc32.Checksum(data, castagnoli)}
	runtime.AddCleanup(b, s.freeSlot, b.slot)
	_, err = s.file.WriteAt(data, at)
	return b, err
}

func (s *blobStore) freeSlot(freed slot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f, size := freed.file, slotSize(freed.length)
	meta.SetEntry(&f.free, size, append(f.free[size], freed.at))
	if f.used--; f.used == 0 {
		f.Close()
		s.file = nil
	}
}

type spillFile struct {
	*os.File
	size int64
	used int               // slots
	free map[int64][]int64 // the offsets of slots, by their size
}

type slot struct {
	file   *spillFile
	at     int64
	length int
}

func slotSize(length int) int64 { return int64(length+slotUnit-1) / slotUnit * slotUnit }

func (f *spillFile) allocate(length int, reserve func(int64) error) (at int64, _ error) {
	size := slotSize(length)
	if free := f.free[size]; len(free) > 0 {
		at, f.free[size] = free[len(free)-1], free[:len(free)-1]
	} else {
		if err := reserve(size); err != nil {
			return 0, err
		}
		at = f.size
		f.size += size
	}
	f.used++
	return at, nil
}

type residentBlob struct{ data []byte }

func (b *residentBlob) load() ([]byte, error) { return b.data, nil }

type spilledBlob struct {
	slot
	checksum uint32
}

func (b *spilledBlob) load() ([]byte, error) {
	defer runtime.KeepAlive(b)
	data := make([]byte, b.length)
	if _, err := b.file.ReadAt(data, b.at); err != nil {
		return nil, fmt.Errorf("%w: %v", errIndexLost, err)
	}
	if crc32.Checksum(data, castagnoli) != b.checksum {
		return nil, fmt.Errorf("%w: checksum mismatch", errIndexLost)
	}
	return data, nil
}
