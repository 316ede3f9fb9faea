package blocks

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"math"
)

// Editor makes lists. The zero value begins with an empty one.
type Editor struct {
	// Lookup, if set, returns the hash that Set got for a block. The list then calls it instead of storing the hashes,
	// from any goroutine.
	Lookup func(n int64) (Hash, error)

	left, done []*chunk
	dropped    func(group int64) uint64
	err        error

	// The chunk that is being changed:
	isOpen  bool
	number  int64
	sums    sums
	old     *chunk
	oldData []byte
	buffer  []byte
}

// begin starts from a list, without the blocks for which dropped returns a bit. That may be nil.
func (e *Editor) begin(base List, dropped func(group int64) uint64) {
	e.left, e.dropped = base.chunks, dropped
	e.done = make([]*chunk, 0, len(base.chunks))
}

// Set sets the hash of block n, which must not come before the one that was set last.
func (e *Editor) Set(n int64, h Hash) { e.set(n, h, 0) }

func (e *Editor) set(n int64, h Hash, check uint64) {
	if number := n / chunkBlocks; !e.isOpen || number != e.number {
		e.advance(number)
		e.open(number)
	}
	e.sums.hashes[n%chunkBlocks], e.sums.checks[n%chunkBlocks] = h, check
}

// Finish returns the list, and begins an empty one. After an error the editor is of no more use.
func (e *Editor) Finish() (List, error) {
	e.advance(math.MaxInt64)
	l := List{e.done}
	e.done, e.dropped = nil, nil
	return l, e.err
}

// advance completes the chunks before the one with a number.
func (e *Editor) advance(number int64) {
	e.close()
	for len(e.left) > 0 && e.left[0].number < number {
		if c := e.left[0]; e.droppedOf(c).present == [chunkGroups]uint64{} {
			e.done, e.left = append(e.done, c), e.left[1:]
		} else {
			e.open(c.number)
			e.close()
		}
	}
}

// droppedOf returns the part of a chunk that is dropped, without its data.
func (e *Editor) droppedOf(c *chunk) (part chunk) {
	if c != nil && e.dropped != nil {
		for i, mask := range c.present {
			part.present[i] = mask & e.dropped(c.number*chunkGroups+int64(i))
		}
	}
	return part
}

func (e *Editor) open(number int64) {
	e.isOpen, e.number, e.old = true, number, nil
	if len(e.left) > 0 && e.left[0].number == number {
		e.old, e.left = e.left[0], e.left[1:]
	}
	if e.err == nil {
		e.oldData, e.err = e.sums.load(e.old)
	}
	dropped := e.droppedOf(e.old)
	for i := range dropped.blocks() {
		e.sums.hashes[i] = Hash{}
	}
}

func (e *Editor) close() {
	if !e.isOpen || e.err != nil {
		return
	}
	e.isOpen = false
	c, data, hasChecks := &chunk{number: e.number}, e.buffer[:0], false
	for i := range e.sums.hashes {
		if h := &e.sums.hashes[i]; *h != (Hash{}) {
			c.present[i/groupBlocks] |= 1 << (i % groupBlocks)
			data = append(data, h[:]...)
			hasChecks = hasChecks || e.sums.checks[i] != 0
		}
	}
	hashes := data
	if hasChecks {
		for i := range c.blocks() {
			data = binary.LittleEndian.AppendUint64(data, e.sums.checks[i])
		}
	}
	e.buffer = data
	switch {
	case len(data) == 0:
		return
	case e.old != nil && e.old.present == c.present && bytes.Equal(data, e.oldData):
		e.done = append(e.done, e.old)
		return
	case e.Lookup != nil && len(data) >= slotUnit:
		c.data = derivedBlob{c, e.Lookup}
	default:
		c.data, e.err = blobs.put(data)
	}
	c.setDigest(hashes)
	e.done = append(e.done, c)
}

func (c *chunk) setDigest(hashes []byte) {
	head := binary.AppendUvarint(make([]byte, 0, 64), uint64(c.number))
	for _, mask := range c.present {
		head = binary.AppendUvarint(head, mask)
	}
	h := sha256.New()
	h.Write(head)
	h.Write(hashes)
	h.Sum(c.digest[:0])
}

// derivedBlob is the data of a chunk whose hashes are stored elsewhere.
type derivedBlob struct {
	chunk  *chunk
	lookup func(n int64) (Hash, error)
}

func (b derivedBlob) load() ([]byte, error) {
	data := make([]byte, 0, chunkBlocks*sha256.Size)
	for i := range b.chunk.blocks() {
		h, err := b.lookup(b.chunk.number*chunkBlocks + int64(i))
		if err != nil {
			return nil, err
		}
		data = append(data, h[:]...)
	}
	return data, nil
}
