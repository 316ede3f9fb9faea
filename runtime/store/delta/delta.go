// Package delta describes a JSON text by what it shares with another one, its base.
//
// A delta is the CRC-32C of the text, followed by steps. A step is a length and so many bytes to append, then the length
// and the position of bytes to copy from the base and the text so far. The position counts from the end of the previous
// copy. The last step may lack the copy. Numbers are varints. Nodes of different releases share this format.
package delta

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"
)

// ErrMismatch means that a delta is damaged, or was made for another base.
var ErrMismatch = errors.New("the delta does not match its base")

const (
	// minCopy is the length from which a copy is shorter than the bytes themselves.
	minCopy = 5
	// candidates limits each search for a match, which keeps the time linear.
	candidates = 12
)

func checksum(text []byte) uint32 { return crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli)) }

// Make returns the delta from base to text. It copies only whole strings and numbers. So the size of a delta does not
// tell how close one value is to another, and nobody can guess a password letter by letter.
func Make(base, text []byte) []byte {
	all := string(base) + string(text)
	space := workspaces.Get().(*workspace)
	tokens := split(slices.Grow(space.tokens, len(all)/4), all[:len(base)], 0)
	first := len(tokens)
	tokens = split(tokens, all, len(base))
	defer space.release(tokens)
	space.link(tokens)

	out := binary.LittleEndian.AppendUint32(nil, checksum(text))
	written := len(base) // out describes all up to this byte
	next := 0            // the token after the previous copy
	for i := first; i < len(tokens); {
		from, count := longestMatch(tokens, i, next)
		size := tokens[from+count].start - tokens[from].start
		if size < minCopy {
			i++
			continue
		}
		out = appendLiteral(out, all[written:tokens[i].start])
		out = binary.AppendUvarint(out, uint64(size))
		out = binary.AppendVarint(out, int64(tokens[from].start-tokens[next].start))
		written = tokens[i].start + size
		next = from + count
		i += count
	}
	if written < len(all) {
		out = appendLiteral(out, all[written:])
	}
	return out
}

// workspace is the memory in which Make works. It is reused, since it takes ten times as much as the texts.
type workspace struct {
	tokens []token
	last   []int // see link
}

var workspaces = sync.Pool{New: func() any { return &workspace{} }}

// maxReused limits the tokens of a workspace that is kept.
const maxReused = 8192

func (w *workspace) release(tokens []token) {
	if cap(tokens) > maxReused {
		return
	}
	clear(tokens)
	w.tokens = tokens[:0]
	workspaces.Put(w)
}

func appendLiteral(out []byte, s string) []byte {
	return append(binary.AppendUvarint(out, uint64(len(s))), s...)
}

// token is the content of a string, a run of digits, or what is between those.
type token struct {
	text    string
	start   int
	earlier int // the last equal token before this one, or -1
}

// split appends the tokens of s from a position on.
func split(tokens []token, s string, start int) []token {
	cut := func(end int) {
		if end > start {
			tokens = append(tokens, token{text: s[start:end], start: start})
			start = end
		}
	}
	inString := false
	for i := start; i < len(s); i++ {
		switch c := s[i]; {
		case inString && c == '\\':
			i++
		case inString && c == '"':
			cut(i)
			inString = false
		case inString:
		case c == '"':
			cut(i + 1)
			inString = true
		case isDigit(c) != isDigit(s[start]):
			cut(i)
		}
	}
	cut(len(s))
	return tokens
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// link sets earlier in each token. last is a hash table with open addressing, of positions plus one. A map would take
// most of the time of a delta.
func (w *workspace) link(tokens []token) {
	size := 2 << bits.Len(uint(len(tokens)))
	w.last = append(w.last[:0], make([]int, size)...)
	mask := uint64(size - 1)
	for i, t := range tokens {
		at := maphash.String(seed, t.text) & mask
		for w.last[at] > 0 && tokens[w.last[at]-1].text != t.text {
			at = (at + 1) & mask
		}
		tokens[i].earlier = w.last[at] - 1
		w.last[at] = i + 1
	}
}

// longestMatch returns a run of earlier tokens that is repeated at a token. It looks from next on, where the text
// continues after a changed value, and at the last equal tokens.
func longestMatch(tokens []token, at, next int) (from, count int) {
	try := func(i int) {
		n := 0
		for i+n < at && at+n < len(tokens) && tokens[i+n].text == tokens[at+n].text {
			n++
		}
		if n > count {
			from, count = i, n
		}
	}
	equal := tokens[at].earlier
	for i := range candidates {
		try(next + i)
		if equal >= 0 {
			try(equal)
			equal = tokens[equal].earlier
		}
	}
	return from, count
}

// Apply returns the text of a delta. It fails with ErrMismatch, also if the text is longer than limit.
func Apply(base, delta []byte, limit int) ([]byte, error) {
	if len(delta) < crc32.Size {
		return nil, ErrMismatch
	}
	sum, steps := binary.LittleEndian.Uint32(delta), delta[crc32.Size:]
	all := append(make([]byte, 0, 2*len(base)+len(delta)), base...)
	next := int64(0)
	for len(steps) > 0 && len(all)-len(base) <= limit {
		size, n := binary.Uvarint(steps)
		if n <= 0 || size > uint64(len(steps)-n) {
			return nil, ErrMismatch
		}
		all = append(all, steps[n:n+int(size)]...)
		if steps = steps[n+int(size):]; len(steps) == 0 {
			break
		}
		if size, n = binary.Uvarint(steps); n <= 0 || size > uint64(len(all)) {
			return nil, ErrMismatch
		}
		offset, m := binary.Varint(steps[n:])
		from := next + offset
		if m <= 0 || from < 0 || from > int64(len(all))-int64(size) {
			return nil, ErrMismatch
		}
		next = from + int64(size)
		all = append(all, all[from:next]...)
		steps = steps[n+m:]
	}
	text := all[len(base):]
	if len(text) > limit || checksum(text) != sum {
		return nil, ErrMismatch
	}
	return slices.Clone(text), nil
}

// Similar returns the base for an object of which the receiver has no version: its name, and another object.
func Similar(name string, other []byte) []byte { return slices.Concat(other, []byte(`"`+name+`"`)) }
