package deltas

import (
	"hash/maphash"
	"math/rand/v2"
	"sort"
	"sync"
)

// chunk is a piece of an expanded layer. Its bounds depend on its content alone, so an edit changes only one or two.
type chunk struct {
	offset int64
	hash   uint64
}

// chunker cuts what is written to it into chunks of about 1 KiB.
type chunker struct {
	chunks  []chunk
	size    int64
	pending []byte
	rolling uint64
}

var (
	chunkSeed = maphash.MakeSeed()
	// gear has the values of the rolling hash.
	gear = sync.OnceValue(func() *[256]uint64 {
		var values [256]uint64
		random := rand.NewPCG(1, 2)
		for i := range values {
			values[i] = random.Uint64()
		}
		return &values
	})
)

// Write implements io.Writer. It leaves out the last chunk, which is incomplete.
func (c *chunker) Write(p []byte) (int, error) {
	const minChunk, maxChunk, boundaryBits = 256, 8 << 10, 10
	values, start := gear(), 0
	for i, b := range p {
		c.rolling = c.rolling<<1 + values[b]
		size := len(c.pending) + i + 1 - start
		isBoundary := size >= minChunk && c.rolling>>(64-boundaryBits) == 0
		if isBoundary || size == maxChunk {
			c.pending = append(c.pending, p[start:i+1]...)
			c.chunks = append(c.chunks, chunk{c.size + int64(i+1-size), maphash.Bytes(chunkSeed, c.pending)})
			c.pending, start = c.pending[:0], i+1
		}
	}
	c.pending = append(c.pending, p[start:]...)
	c.size += int64(len(p))
	return len(p), nil
}

// anchor is a place where the layer and the base have the same chunk.
type anchor struct{ layer, base int64 }

// align returns as many anchors as it can that run forward in both, like a patience diff.
func align(layer, base []chunk) []anchor {
	const ambiguous = -1
	offsets := make(map[uint64]int64, len(base))
	for _, c := range base {
		if _, isKnown := offsets[c.hash]; isKnown {
			c.offset = ambiguous
		}
		offsets[c.hash] = c.offset
	}
	var all []anchor
	for _, c := range layer {
		if offset, isKnown := offsets[c.hash]; isKnown && offset != ambiguous {
			all = append(all, anchor{c.offset, offset})
		}
	}
	// ends[n] is the anchor that ends the best run of n+1 so far, and before[i] precedes anchor i in its run.
	var ends []int
	before := make([]int, len(all))
	for i, a := range all {
		n := sort.Search(len(ends), func(n int) bool { return all[ends[n]].base >= a.base })
		if n > 0 {
			before[i] = ends[n-1]
		}
		if n == len(ends) {
			ends = append(ends, i)
		}
		ends[n] = i
	}
	if len(ends) == 0 {
		return nil
	}
	run := make([]anchor, len(ends))
	for n, i := len(ends)-1, ends[len(ends)-1]; n >= 0; n, i = n-1, before[i] {
		run[n] = all[i]
	}
	return run
}

// span is a range of an expanded layer.
type span struct{ start, end int64 }

func (s span) size() int64 { return s.end - s.start }

// segment is a part of the layer, and the range of the base that it probably came from.
type segment struct{ part, source span }

// plan cuts a layer into segments whose sources fit into a window.
func plan(anchors []anchor, layerSize, baseSize int64) (all []segment) {
	const maxSource = maxWindow - maxSegment - 2<<20
	var last anchor
	for start := int64(0); start < layerSize; {
		part := span{start, min(start+maxSegment, layerSize)}
		n := sort.Search(len(anchors), func(i int) bool { return anchors[i].layer >= part.end })
		// Much of the base may have been deleted between two anchors. The segment ends there, or drops the earlier ones.
		first := 0
		for i, a := range anchors[:n] {
			if a.base-anchors[first].base <= maxSource {
				continue
			}
			if a.layer-start >= minSegment {
				part.end, n = a.layer, i
				break
			}
			first = i
		}
		var source span
		if n > 0 {
			last = anchors[n-1]
			source = span{anchors[first].base - (anchors[first].layer - start), last.base + (part.end - last.layer)}
		} else {
			next := anchor{layerSize, baseSize}
			if len(anchors) > 0 {
				next = anchors[0]
			}
			share := float64(start-last.layer) / float64(next.layer-last.layer)
			source.start = last.base + int64(share*float64(next.base-last.base))
			source.end = source.start + part.size()
		}
		all = append(all, segment{part, source})
		start, anchors = part.end, anchors[n:]
	}
	return all
}

// windowFor widens a source by a margin, since the anchors are only a guide. The window stays within limits.
func windowFor(source, limits span) span {
	const usualWindow = 8 << 20 // the encoder misses matches in a larger one
	size := min(max(source.size()+2<<20, usualWindow), maxWindow, limits.size())
	start := source.start - (size-source.size())/2
	start = max(min(start, limits.end-size), limits.start)
	return span{start, start + size}
}
