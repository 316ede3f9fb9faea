package repository

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// windowBlocks is how many blocks are fetched together. Packs are filled in the order of the tree, so a window
	// needs one range of each of its packs, and the next window the range after it.
	windowBlocks = 384
	// An interruption loses what was read ahead, so on a slow link that should be only a few seconds' worth. Windows
	// begin with minWindowBlocks, double if they arrive within fastWindow, and halve if they take slowWindow.
	minWindowBlocks = 24
	fastWindow      = 2 * time.Second
	slowWindow      = 6 * time.Second
	// windows is how many windows are being fetched or consumed.
	windows = 3
	// maxGap is how many unneeded bytes are read to save a request.
	maxGap = 64 << 10
	// maxRange keeps a request small enough to share the work among cores.
	maxRange = 2 << 20
)

// packReader reads blocks from a set of packs.
type packReader struct {
	folder *folder
	packs  map[packID]pack
	slots  chan struct{}   // bounds the requests of all windows
	ctx    context.Context // of the requests for indexes, which outlast a window

	mu      sync.Mutex
	indexes map[packID]func() (*packIndex, error)
	order   []packID // of these, oldest first
}

// maxOpenPacks is how many indexes a reader keeps, in about 10 MiB.
var maxOpenPacks = 4096

func (f *folder) newPackReader(ctx context.Context, packs []pack) *packReader {
	r := &packReader{folder: f, packs: map[packID]pack{}, slots: make(chan struct{}, requests), ctx: ctx}
	r.indexes = map[packID]func() (*packIndex, error){}
	for _, p := range packs {
		r.packs[p.id] = p
	}
	return r
}

// index returns a function that fetches the index of a pack, once for all who need it.
func (r *packReader) index(id packID) func() (*packIndex, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if fetch := r.indexes[id]; fetch != nil {
		return fetch
	}
	if r.order = append(r.order, id); len(r.order) > maxOpenPacks {
		delete(r.indexes, r.order[0])
		r.order = r.order[1:]
	}
	r.indexes[id] = sync.OnceValues(func() (*packIndex, error) {
		sealed, err := r.folder.getIndex(r.ctx, r.packs[id])
		if err != nil {
			return nil, err
		}
		x, err := r.folder.openIndex(r.packs[id], sealed)
		if err == nil {
			x.hashes = nil // nine tenths of the memory; the cipher authenticates each block
		}
		return x, err
	})
	return r.indexes[id]
}

// has reports whether all blocks of some extents are in the packs.
func (r *packReader) has(extents []extent) bool {
	return !slices.ContainsFunc(extents, func(e extent) bool {
		return e.pack != 0 && uint64(e.first)+uint64(e.count) > uint64(r.packs[e.pack].blocks)
	})
}

// window holds consecutive blocks of a stream, each at a multiple of the block size.
type window struct {
	data    []byte
	lengths []int
	taken   int
	done    chan struct{}
	err     error
	took    time.Duration
}

// nextSize returns how many blocks the window has that takes the place of this one.
func (w *window) nextSize() int {
	size := len(w.lengths)
	switch {
	case w.took < fastWindow:
		size *= 2
	case w.took > slowWindow:
		size /= 2
	}
	return min(max(size, minWindowBlocks), windowBlocks)
}

// wanted is a block of a pack and its place in a window.
type wanted struct {
	number uint32
	slot   int
}

func (r *packReader) fill(ctx context.Context, w *window, byPack map[packID][]wanted) error {
	return forEach(ctx, requests, slices.Collect(maps.Keys(byPack)), func(ctx context.Context, _ int, id packID) error {
		x, err := r.index(id)()
		if err != nil {
			return err
		}
		return forEach(ctx, requests, x.ranges(byPack[id]), func(ctx context.Context, _ int, blocks []wanted) error {
			return r.readRange(ctx, w, x, blocks)
		})
	})
}

// ranges groups blocks that are close enough for one request.
func (x *packIndex) ranges(blocks []wanted) (ranges [][]wanted) {
	slices.SortFunc(blocks, func(a, b wanted) int { return cmp.Compare(a.number, b.number) })
	first := 0
	for i := 1; i < len(blocks); i++ {
		offset := x.offsets[blocks[i].number]
		if offset > x.offsets[blocks[i-1].number+1]+maxGap || offset > x.offsets[blocks[first].number]+maxRange {
			ranges = append(ranges, blocks[first:i])
			first = i
		}
	}
	return append(ranges, blocks[first:])
}

func (r *packReader) readRange(ctx context.Context, w *window, x *packIndex, blocks []wanted) error {
	r.slots <- struct{}{}
	defer func() { <-r.slots }()
	from, to := x.offsets[blocks[0].number], x.offsets[blocks[len(blocks)-1].number+1]
	part, err := r.folder.get(ctx, x.object, int64(from), int64(to-from))
	if err != nil {
		return err
	}
	opener := new(blockOpener)
	for _, b := range blocks {
		data, err := opener.open(x, b.number, part, from)
		if err != nil {
			return err
		}
		w.lengths[b.slot] = copy(w.data[b.slot*blockSize:], data)
	}
	return nil
}

// blockStream returns the blocks of extents in order, without holes, and reads ahead.
type blockStream struct {
	ctx    context.Context
	cancel context.CancelFunc
	reader *packReader
	left   []extent
	queue  []*window
}

func (r *packReader) stream(ctx context.Context, extents []extent) *blockStream {
	s := &blockStream{reader: r}
	s.left = slices.DeleteFunc(slices.Clone(extents), func(e extent) bool { return e.pack == 0 || e.count == 0 })
	s.ctx, s.cancel = context.WithCancel(ctx)
	for range windows {
		s.readAhead(nil, minWindowBlocks)
	}
	return s
}

func (s *blockStream) readAhead(buf []byte, size int) {
	byPack := map[packID][]wanted{}
	n := 0
	for ; n < size && len(s.left) > 0; n++ {
		e := &s.left[0]
		byPack[e.pack] = append(byPack[e.pack], wanted{e.first, n})
		e.first++
		e.count--
		if e.count == 0 {
			s.left = s.left[1:]
		}
	}
	if n == 0 {
		return
	}
	if len(buf) < n*blockSize {
		buf = make([]byte, n*blockSize)
	}
	w := &window{data: buf, lengths: make([]int, n), done: make(chan struct{})}
	s.queue = append(s.queue, w)
	go func() {
		defer close(w.done)
		began := time.Now()
		w.err = s.reader.fill(s.ctx, w, byPack)
		w.took = time.Since(began)
	}()
}

// next returns up to limit blocks in one piece, valid until the next call, and their number. Only the last of them can
// be short. At the end it returns io.EOF.
func (s *blockStream) next(limit uint32) (data []byte, count uint32, err error) {
	if len(s.queue) > 0 && s.queue[0].taken == len(s.queue[0].lengths) {
		s.readAhead(s.queue[0].data, s.queue[0].nextSize())
		s.queue = s.queue[1:]
	}
	if len(s.queue) == 0 {
		return nil, 0, io.EOF
	}
	w := s.queue[0]
	<-w.done
	if w.err != nil {
		return nil, 0, w.err
	}
	data = w.data[w.taken*blockSize:][:0]
	for count < limit && w.taken < len(w.lengths) && len(data)%blockSize == 0 {
		data = data[:len(data)+w.lengths[w.taken]]
		w.taken++
		count++
	}
	return data, count, nil
}

func (s *blockStream) close() {
	s.cancel()
	for _, w := range s.queue {
		<-w.done
	}
}

// each passes the blocks of extents to a function, one by one.
func (r *packReader) each(ctx context.Context, extents []extent, do func([]byte) error) error {
	s := r.stream(ctx, extents)
	defer s.close()
	for {
		data, _, err := s.next(1)
		if errors.Is(err, io.EOF) && len(s.queue) == 0 {
			return nil
		}
		if err == nil {
			err = do(data)
		}
		if err != nil {
			return err
		}
	}
}
