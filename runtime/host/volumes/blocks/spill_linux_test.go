package blocks

import (
	"bufio"
	"encoding/binary"
	"errors"
	"flag"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

var indexGiB = flag.Int64("index-gib", 8, "size of the file of TestIndexNeedNotFitInMemory")

// spillAll leaves no memory for hashes during a test.
func spillAll(t testing.TB) *blobStore {
	store, pending := blobs, maxPending
	t.Cleanup(func() { blobs, maxPending = store, pending })
	blobs = &blobStore{}
	SpillTo(t.TempDir(), func(int64) error { return nil })
	blobs.budget = 0
	return blobs
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// madeUpIndex returns the index of a file with so many blocks, a few of which are holes.
func madeUpIndex(count int64) (*Index, error) {
	var editor Editor
	for n := range count {
		var h Hash
		binary.BigEndian.PutUint64(h[:], uint64(n*(n%100)))
		editor.Set(n, h)
	}
	list, err := editor.Finish()
	return &Index{[]*Entry{{Mode: TypeDir}, {Path: "table", Mode: TypeFile, Size: count * Size, Blocks: list, id: 1}}}, err
}

// transmit returns what the other side makes of its base, from the difference between two indexes.
func transmit(t *testing.T, from, to, base *Index) *Index {
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		out := newFrameWriter(w)
		w.CloseWithError(errors.Join(writeDelta(out.put, from, to), out.Flush()))
	}()
	got, err := readDelta(&frameReader{in: bufio.NewReader(r)}, base)
	check(t, err)
	check(t, got.validate())
	if got.digest() != to.digest() {
		t.Fatal("the index has arrived with another digest")
	}
	return got
}

func TestIndexNeedNotFitInMemory(t *testing.T) {
	store, count, before := spillAll(t), *indexGiB<<30/Size, liveHeap()
	here, err := madeUpIndex(count)
	check(t, err)
	there := transmit(t, &Index{}, here, &Index{})
	each := (liveHeap() - before) / 2
	if t.Logf("an index takes %d KiB", each>>10); each > count*blockMemory+256<<10 {
		t.Errorf("want %d KiB", count*blockMemory>>10)
	}
	// The rounds change only the first chunk, and must read no other.
	for _, x := range []*Index{here, there} {
		for _, c := range x.Find("table").Blocks.chunks[1:] {
			c.data.(*spilledBlob).checksum++
		}
	}
	size := store.file.size
	for i := range 60 {
		next, table := here.withoutStamp("table")
		table.Blocks, err = table.Blocks.withDamage(0, 1<<i)
		check(t, err)
		here, there = next, transmit(t, here, next, there)
		runtime.GC()
	}
	if grown := (store.file.size - size) / (chunkBlocks * 32); grown > 60 {
		t.Errorf("the file has grown by %d chunks, want the space of the replaced ones reused", grown)
	}
}

func TestSpilledRoundsEqualTheirSource(t *testing.T) {
	spillAll(t)
	maxPending = 100
	p := newPair(t, memoryDir(t), memoryDir(t))
	s := p.scrambler(1, 3*chunkBlocks*Size)
	check(t, writeAt(p.path("table"), noise(1, s.maxSize), 0))
	for range 20 {
		for range 4 {
			s.changeFile(p.path("table"))
		}
		p.sync()
	}
}

func TestEditorAgreesWithAMap(t *testing.T) {
	const count = 5 * chunkBlocks
	random, want := rand.New(rand.NewPCG(1, 1)), map[int64]Hash{}
	var list List
	var editor Editor
	for range 300 {
		dirty := dirtyBlocks{from: random.Int64N(3 * count), some: blockSet{random.Int64N(count / groupBlocks): random.Uint64()}}
		editor.begin(list, dirty.in)
		rarity := 1 << random.IntN(12)
		for n := range int64(count) {
			if random.IntN(rarity) == 0 {
				want[n] = Hash{byte(random.IntN(3))}
				editor.set(n, want[n], random.Uint64N(2))
			} else if dirty.in(n/groupBlocks)&(1<<(n%groupBlocks)) != 0 {
				delete(want, n)
			}
		}
		list, _ = editor.Finish()
		got := map[int64]Hash{}
		check(t, list.Each(func(n int64, h Hash) error { got[n] = h; return nil }))
		for n := range int64(count) {
			if got[n] != want[n] || list.has(n) != (want[n] != Hash{}) {
				t.Fatalf("block %d = %x, want %x", n, got[n], want[n])
			}
		}
	}
}

func TestHashesStayInMemoryOnAFullDisk(t *testing.T) {
	store := spillAll(t)
	store.limit = 1 << 20
	store.create = func() (*os.File, error) { return nil, unix.ENOSPC }
	_, err := madeUpIndex(1 << 14)
	check(t, err)
	if _, err := madeUpIndex(1 << 16); !errors.Is(err, ErrTooLarge) {
		t.Errorf("error = %v, want ErrTooLarge", err)
	}
}

func TestLostHashesAreFetchedAgain(t *testing.T) {
	store, p := spillAll(t), newPair(t, memoryDir(t), memoryDir(t))
	p.replica.Memory = &Memory{}
	check(t, writeAt(p.path("table"), noise(1, groupSize), 0))
	p.sync()
	before := describeTree(t, p.tree.Dir)
	_, err := store.file.WriteAt(make([]byte, store.file.size), 0)
	check(t, errors.Join(err, writeAt(p.path("table"), []byte("row"), 0)))
	for range 2 { // each side notices it
		if _, err := p.round(); err == nil {
			t.Fatal("a round has used damaged hashes")
		}
		p.wantCopy(before)
	}
	if r := p.sync(); r.Sent != Size {
		t.Errorf("sent %d bytes, want one block", r.Sent)
	}
}
