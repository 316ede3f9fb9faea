package deltas

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math/bits"
	"slices"
)

// A gzip file is a list of literals and matches, in Huffman codes that change with each block. An edit shifts all later
// bits and blocks, but leaves most of that list as it was. Its token form spells the list out in whole bytes:
//
//   - Headers and trailers of members and blocks are unchanged, and padded to a byte.
//   - A literal is itself. The literal escape is escape, tokenEscape.
//   - A match is escape, the distance less 1 in two bytes with the high one first, and the length less 3.
//   - A block that is not stored ends with escape, tokenEnd.
//
// No library offers this: inflaters return only the data, and drop the choices that the compressor has made.
const (
	escape      = 0xa7 // rare in text and in machine code
	tokenEscape = 0x80
	tokenEnd    = 0x81
)

const (
	endOfBlock = 256
	maxLength  = 258 - 3
)

var errGzip = errors.New("not a gzip file")

// block is a deflate block whose header has been copied.
type block struct {
	isLast, isStored    bool
	size                int // if it is stored
	literals, distances huffman
}

func gzipToTokens(w io.Writer, r *bufio.Reader) error {
	t := newTranscoder(w, r)
	return t.copyMembers(func(b *block) {
		t.alignOutput()
		for i := 0; i < b.size && t.err == nil; i++ {
			t.writeLiteral(t.read(8))
		}
		for !b.isStored && t.err == nil {
			switch symbol := t.readSymbol(&b.literals); {
			case symbol < endOfBlock:
				t.writeLiteral(symbol)
			case symbol == endOfBlock:
				t.write(escape|tokenEnd<<8, 16)
				return
			default:
				length := t.readLength(symbol)
				distance := t.readRange(t.readSymbol(&b.distances), 1)
				if length > maxLength || distance >= 32<<10 {
					t.fail(errDeflate)
				}
				t.write(escape|int(bits.ReverseBytes16(uint16(distance)))<<8, 24)
				t.write(length&0xff, 8)
			}
		}
	})
}

func tokensToGzip(w io.Writer, r *bufio.Reader) error {
	t := newTranscoder(w, r)
	return t.copyMembers(func(b *block) {
		t.alignInput()
		for i := 0; i < b.size && t.err == nil; i++ {
			if t.copy(8) == escape {
				t.read(8)
			}
		}
		for !b.isStored && t.err == nil {
			if literal := t.read(8); literal != escape {
				t.writeSymbol(&b.literals, literal)
				continue
			}
			switch token := t.read(8); token {
			case tokenEscape:
				t.writeSymbol(&b.literals, escape)
			case tokenEnd:
				t.writeSymbol(&b.literals, endOfBlock)
				return
			default:
				distance := token<<8 | t.read(8)
				t.writeLength(&b.literals, t.read(8))
				t.writeRange(&b.distances, 0, distance, 1)
			}
		}
	})
}

func (t *transcoder) writeLiteral(literal int) {
	t.write(literal, 8)
	if literal == escape {
		t.write(tokenEscape, 8)
	}
}

// lengthSymbolOfMax is the symbol of the longest match, which does not follow the rule of the others.
const lengthSymbolOfMax = 285

func (t *transcoder) readLength(symbol int) int {
	if symbol == lengthSymbolOfMax {
		return maxLength
	}
	return t.readRange(symbol-endOfBlock-1, 2)
}

func (t *transcoder) writeLength(literals *huffman, length int) {
	if length == maxLength {
		t.writeSymbol(literals, lengthSymbolOfMax)
		return
	}
	t.writeRange(literals, endOfBlock+1, length, 2)
}

// readRange returns the length or distance that a symbol and its extra bits stand for. Both are like floating-point
// numbers: the symbol has the exponent and the first few bits of the mantissa.
func (t *transcoder) readRange(symbol int, mantissaBits uint) int {
	if symbol < 2<<mantissaBits {
		return symbol
	}
	extra := uint(symbol>>mantissaBits - 1)
	mantissa := symbol&(1<<mantissaBits-1) | 1<<mantissaBits
	return mantissa<<extra | t.read(extra)
}

func (t *transcoder) writeRange(h *huffman, firstSymbol, value int, mantissaBits int) {
	extra := max(bits.Len(uint(value))-mantissaBits-1, 0)
	t.writeSymbol(h, firstSymbol+extra<<mantissaBits+value>>extra)
	t.write(value&(1<<extra-1), uint(extra))
}

// copyMembers copies everything of a gzip file that is the same in its token form, and leaves the blocks' data to convert.
func (t *transcoder) copyMembers(convert func(*block)) error {
	var b block
	for more := true; more && t.err == nil; more = t.fill(8) {
		t.copyGzipHeader()
		for b.isLast = false; !b.isLast && t.err == nil; {
			t.copyBlockHeader(&b)
			convert(&b)
		}
		t.alignInput()
		t.alignOutput()
		t.copyBytes(8) // the checksum and the size
	}
	return t.finish()
}

func (t *transcoder) copyBytes(n int) {
	for range n {
		t.copy(8)
	}
}

// copyGzipHeader copies the header of RFC 1952.
func (t *transcoder) copyGzipHeader() {
	const (
		magicAndDeflate                            = 0x088b1f
		hasChecksum, hasExtra, hasName, hasComment = 2, 4, 8, 16
	)
	if t.copy(24) != magicAndDeflate {
		t.fail(errGzip)
		return
	}
	flags := t.copy(8)
	t.copyBytes(6)
	if flags&hasExtra != 0 {
		t.copyBytes(t.copy(16))
	}
	for _, text := range []int{hasName, hasComment} {
		for more := flags&text != 0; more && t.err == nil; {
			more = t.copy(8) != 0
		}
	}
	if flags&hasChecksum != 0 {
		t.copyBytes(2)
	}
}

// The lengths of the fixed codes, and the order in which a block lists the lengths of its code for lengths.
var (
	fixedLiterals  = slices.Concat(repeat(8, 144), repeat(9, 112), repeat(7, 24), repeat(8, 8))
	fixedDistances = repeat(5, 30)
	lengthOrder    = [19]int{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}
)

func repeat(length uint8, n int) []uint8 { return bytes.Repeat([]byte{length}, n) }

func (t *transcoder) copyBlockHeader(b *block) {
	const stored, fixed, dynamic = 0, 1, 2
	b.isLast = t.copy(1) == 1
	kind := t.copy(2)
	b.isStored, b.size = kind == stored, 0
	switch kind {
	case stored:
		t.alignInput()
		t.alignOutput()
		b.size = t.copy(16)
		t.copy(16)
	case fixed:
		b.literals.assign(fixedLiterals)
		b.distances.assign(fixedDistances)
	case dynamic:
		literals, distances := t.copy(5)+257, t.copy(5)+1
		if lengths := t.copyLengths(literals + distances); t.err == nil {
			b.literals.assign(lengths[:literals])
			b.distances.assign(lengths[literals:])
		}
	default:
		t.fail(errDeflate)
	}
}

// copyLengths copies the n code lengths of a dynamic block, and returns them.
func (t *transcoder) copyLengths(n int) (lengths []uint8) {
	var ownLengths [len(lengthOrder)]uint8
	for _, symbol := range lengthOrder[:t.copy(4)+4] {
		ownLengths[symbol] = uint8(t.copy(3))
	}
	var code huffman
	code.assign(ownLengths[:])
	for len(lengths) < n && t.err == nil {
		symbol := t.readSymbol(&code)
		t.writeSymbol(&code, symbol)
		switch {
		case symbol < 16:
			lengths = append(lengths, uint8(symbol))
		case symbol == 16 && len(lengths) > 0:
			lengths = append(lengths, repeat(lengths[len(lengths)-1], t.copy(2)+3)...)
		case symbol == 17:
			lengths = append(lengths, repeat(0, t.copy(3)+3)...)
		case symbol == 18:
			lengths = append(lengths, repeat(0, t.copy(7)+11)...)
		default:
			t.fail(errDeflate)
		}
	}
	if len(lengths) != n {
		t.fail(errDeflate)
	}
	return lengths
}
