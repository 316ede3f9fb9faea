package deltas

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"math/bits"
)

// transcoder reads and writes bits in the order of RFC 1951. After an error it reads zeros, so loops have to check err.
type transcoder struct {
	from    *bufio.Reader
	in      uint64 // bits that were read ahead
	inBits  uint
	to      *bufio.Writer
	out     uint64 // bits that do not fill a byte yet
	outBits uint
	err     error
}

func newTranscoder(w io.Writer, r *bufio.Reader) *transcoder {
	return &transcoder{from: r, to: bufio.NewWriterSize(w, 64<<10)}
}

func (t *transcoder) fail(err error) { t.err = cmp.Or(t.err, err) }

// fill reads ahead until there are n bits, and reports whether the input had that many.
func (t *transcoder) fill(n uint) bool {
	for t.inBits < n {
		b, err := t.from.ReadByte()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				t.fail(err)
			}
			return false
		}
		t.in |= uint64(b) << t.inBits
		t.inBits += 8
	}
	return true
}

func (t *transcoder) read(n uint) int {
	if t.inBits < n && !t.fill(n) {
		t.fail(io.ErrUnexpectedEOF)
		return 0
	}
	v := t.in & (1<<n - 1)
	t.in >>= n
	t.inBits -= n
	return int(v)
}

func (t *transcoder) write(v int, n uint) {
	t.out |= uint64(v) << t.outBits
	for t.outBits += n; t.outBits >= 8; t.outBits -= 8 {
		if err := t.to.WriteByte(byte(t.out)); err != nil {
			t.fail(err)
		}
		t.out >>= 8
	}
}

// copy reads n bits, and writes them unchanged.
func (t *transcoder) copy(n uint) int {
	v := t.read(n)
	t.write(v, n)
	return v
}

func (t *transcoder) alignInput()  { t.read(t.inBits % 8) }
func (t *transcoder) alignOutput() { t.write(0, (8-t.outBits)%8) }

func (t *transcoder) finish() error {
	if t.err != nil {
		return t.err
	}
	return t.to.Flush()
}

var errDeflate = errors.New("malformed deflate stream")

// huffman is a canonical Huffman code.
type huffman struct {
	lengths []uint8
	codes   []uint16 // by symbol, in the order of the stream's bits
	longest uint
	// symbols has the symbol for each value of the next longest bits. It is made for the first symbol that is read.
	symbols []uint16
}

const noSymbol = 0xffff

// assign gives each symbol its code, as in section 3.2.2 of RFC 1951. Overlapping codes decode to something else than
// was encoded, which the comparison with the layer then shows.
func (h *huffman) assign(lengths []uint8) {
	h.lengths, h.codes, h.symbols, h.longest = lengths, h.codes[:0], h.symbols[:0], 0
	var count, next [16]uint16
	for _, n := range lengths {
		count[n]++
		h.longest = max(h.longest, uint(n))
	}
	for n := 2; n < len(next); n++ {
		next[n] = (next[n-1] + count[n-1]) << 1
	}
	for _, n := range lengths {
		h.codes = append(h.codes, bits.Reverse16(next[n])>>(16-n))
		next[n]++
	}
}

func (h *huffman) makeTable() {
	for range 1 << h.longest {
		h.symbols = append(h.symbols, noSymbol)
	}
	for symbol, n := range h.lengths {
		for i := int(h.codes[symbol]); n > 0 && i < len(h.symbols); i += 1 << n {
			h.symbols[i] = uint16(symbol)
		}
	}
}

func (t *transcoder) readSymbol(h *huffman) int {
	if len(h.symbols) == 0 {
		h.makeTable()
	}
	t.fill(h.longest) // the last code of the input may be shorter
	symbol := h.symbols[t.in&(1<<h.longest-1)]
	if symbol == noSymbol {
		t.fail(errDeflate)
		return 0
	}
	t.read(uint(h.lengths[symbol]))
	return int(symbol)
}

func (t *transcoder) writeSymbol(h *huffman, symbol int) {
	if symbol >= len(h.lengths) || h.lengths[symbol] == 0 {
		t.fail(errDeflate)
		return
	}
	t.write(int(h.codes[symbol]), uint(h.lengths[symbol]))
}
