package registry

import (
	"io"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// tocLayer is a layer that is here.
type tocLayer struct {
	ocispec.Descriptor
	// Open opens its content.
	Open func() (chunkedContent, error)
}

// chunkedContent is that of a layer.
type chunkedContent interface {
	io.ReaderAt
	io.Closer
}

// chunkPart is a run of bytes of a layer.
type chunkPart struct {
	start, end int64
	from       chunkedContent // a layer that is here; nil: the registry
	at         int64          // where it begins there
}

const (
	// requestCost is how many bytes a request is worth: those that come over a slow link while it is on its way.
	requestCost = 16 << 10
	// maxRequests is how many requests one layer may take. Small pieces that are here are fetched all the same to keep to it.
	maxRequests = 200
	// maxSearched is how much of the tables of other layers is searched. It takes some seconds on a small machine.
	maxSearched = 32 << 20
)

// chunkOrigin is where a piece is, too.
type chunkOrigin struct {
	length int64
	from   chunkedContent
	at     int64
}

// search finds the pieces that other layers have. It returns the layers that it has opened, too.
func search(pieces []chunkPiece, others func(yield func(tocLayer) bool)) (found map[chunkKey]*chunkOrigin, open []chunkedContent) {
	found = make(map[chunkKey]*chunkOrigin, len(pieces))
	for _, p := range pieces {
		if p.chunkKey != (chunkKey{}) {
			found[p.chunkKey] = &chunkOrigin{length: p.length}
		}
	}
	missing, searched := len(found), int64(0)
	for l := range others {
		at, ok := positionOf(l.Descriptor)
		if !ok {
			continue
		}
		if searched += at.plain; searched > maxSearched {
			break
		}
		c, err := l.Open()
		if err != nil {
			continue
		}
		n := 0
		if theirs, err := readLayer(c, at); err == nil {
			n = take(found, theirs, c)
		}
		if n == 0 {
			_ = c.Close()
			continue
		}
		open = append(open, c)
		if missing -= n; missing == 0 {
			break
		}
	}
	return found, open
}

func readLayer(c chunkedContent, at tocPosition) ([]chunkPiece, error) {
	table := make([]byte, at.length)
	if _, err := c.ReadAt(table, at.offset); err != nil {
		return nil, err
	}
	return readTOC(table, at)
}

// take notes which pieces another layer has, and returns their number. The same file with another length was compressed by another program: then the
// bytes of the others would differ, too.
func take(found map[chunkKey]*chunkOrigin, theirs []chunkPiece, from chunkedContent) (n int) {
	for _, p := range theirs {
		if o := found[p.chunkKey]; o != nil && p.file && o.length != p.length {
			return 0
		}
	}
	at := int64(0)
	for _, p := range theirs {
		if o := found[p.chunkKey]; o != nil && o.from == nil && o.length == p.length {
			o.from, o.at = from, at
			n++
		}
		at += p.length
	}
	return n
}

// plan returns the parts in which a layer is read, up to an end.
func plan(pieces []chunkPiece, found map[chunkKey]*chunkOrigin, end int64) []chunkPart {
	var all []chunkPart
	at := int64(0)
	for _, p := range pieces {
		if at >= end {
			break
		}
		next := chunkPart{start: at, end: min(at+p.length, end)}
		if o := found[p.chunkKey]; o != nil && o.length == p.length {
			next.from, next.at = o.from, o.at
		}
		all = join(all, next)
		at = next.end
	}
	for cost := int64(requestCost); ; cost *= 2 {
		if all = withoutSmall(all, cost); requests(all) <= maxRequests {
			return all
		}
	}
}

// join appends a part, or makes the last one longer.
func join(all []chunkPart, next chunkPart) []chunkPart {
	if len(all) > 0 {
		if last := &all[len(all)-1]; last.from == next.from && (next.from == nil || last.at+last.end-last.start == next.at) {
			last.end = next.end
			return all
		}
	}
	return append(all, next)
}

// withoutSmall returns the parts with less between two requests than one of them costs.
func withoutSmall(all []chunkPart, cost int64) (out []chunkPart) {
	for i := 0; i < len(all); {
		next := i + 1
		if all[i].from != nil {
			for next < len(all) && all[next].from != nil {
				next++
			}
			if i > 0 && next < len(all) && all[next].start-all[i].start < cost {
				out = join(out, chunkPart{start: all[i].start, end: all[next].start})
				i = next
				continue
			}
		}
		for ; i < next; i++ {
			out = join(out, all[i])
		}
	}
	return out
}

func requests(all []chunkPart) (n int) {
	for _, p := range all {
		if p.from == nil {
			n++
		}
	}
	return n
}
