package mirror

import "encoding/binary"

// Reader parses numbers, and strings with their length before them. After an error it returns only zeros.
type Reader struct {
	Left    []byte
	Invalid error // what Err becomes if the input is invalid
	Err     error
}

// Number parses an unsigned varint.
func (r *Reader) Number() uint64 {
	n, size := binary.Uvarint(r.Left)
	r.take(uint64(size), size > 0)
	return n
}

// Signed parses a signed varint.
func (r *Reader) Signed() int64 {
	n, size := binary.Varint(r.Left)
	r.take(uint64(size), size > 0)
	return n
}

// Bytes parses a string. The result is a part of the input.
func (r *Reader) Bytes() []byte { return r.take(r.Number(), true) }

// Text parses a string.
func (r *Reader) Text() string { return string(r.Bytes()) }

func (r *Reader) take(n uint64, valid bool) []byte {
	if !valid || n > uint64(len(r.Left)) {
		r.Fail(r.Invalid)
		return nil
	}
	b := r.Left[:n]
	r.Left = r.Left[n:]
	return b
}

// Fail ends the parsing with an error, unless there was one before.
func (r *Reader) Fail(err error) {
	if r.Left = nil; r.Err == nil {
		r.Err = err
	}
}
