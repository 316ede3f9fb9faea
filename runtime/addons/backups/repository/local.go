package repository

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/store/durable"
)

const (
	ownFile     = "uploads.json"
	baseFile    = "base"
	indexSuffix = ".index"
	// maxAbsent is how many uploads are remembered that the target lacks. They may be on a stick that comes back.
	maxAbsent = 1024
)

// local is the directory of a writer. A backup is needed most when the node's disk is full or failing, so errors here
// fail nothing. Without the caches a backup reads more, and without the list of uploads it prunes less.
type local struct {
	dir string
	key Key
	own []uint64 // IDs of the uploads that were begun here, oldest first
	// inherited are those that other writers on this machine have begun.
	inherited []uint64
	// base is the sealed tree of the last round, with the stamps of its files.
	base []byte
	// digest is that of its manifest, if this process has made that round.
	digest []byte

	ledger      ledger
	savedLedger []byte
}

func openLocal(dir string, key Key) *local {
	l := &local{dir: dir, key: key}
	if json.Unmarshal(l.read(ownFile), &l.own) != nil {
		l.own = nil
	}
	l.base = l.read(baseFile)
	l.loadLedger()
	return l
}

func (l *local) read(name string) []byte {
	data, _ := os.ReadFile(filepath.Join(l.dir, name))
	return data
}

// cache does not sync: the data is sealed, so what a power cut damages does not open.
func (l *local) cache(name string, sealed []byte) error {
	_ = os.MkdirAll(l.dir, 0o700)
	return os.WriteFile(filepath.Join(l.dir, name), sealed, 0o600)
}

// keepIndexes removes the indexes of all other packs.
func (l *local) keepIndexes(packs []pack) {
	keep := map[string]bool{}
	for _, p := range packs {
		keep[p.String()] = true
	}
	entries, _ := os.ReadDir(l.dir)
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), indexSuffix); ok && !keep[name] {
			_ = os.Remove(filepath.Join(l.dir, e.Name()))
		}
	}
}

func (l *local) began(u upload) bool {
	return slices.Contains(l.own, u.id) || slices.Contains(l.inherited, u.id)
}

// forget drops an upload that was removed. The next one saves that.
func (l *local) forget(u upload) {
	l.own = slices.DeleteFunc(l.own, func(id uint64) bool { return id == u.id })
}

// begin records an upload before the target hears of it.
func (l *local) begin(u upload, c *contents) {
	present := map[uint64]bool{}
	for _, u := range append(c.uploads(manifestSuffix), c.uploads(markerSuffix)...) {
		present[u.id] = true
	}
	if len(l.own) > len(present)+maxAbsent {
		oldest := slices.IndexFunc(l.own, func(id uint64) bool { return !present[id] })
		l.own = slices.Delete(l.own, max(oldest, 0), oldest+1)
	}
	l.own = append(l.own, u.id)
	data, _ := json.Marshal(l.own) // numbers
	_ = os.MkdirAll(l.dir, 0o700)
	_ = durable.Write(filepath.Join(l.dir, ownFile), data)
}

// setBase keeps a tree in memory. It has extents instead of hashes, which keeps it small.
func (l *local) setBase(files []file, digest []byte) {
	var b []byte
	for _, f := range files {
		b = appendNumbers(appendExtents(f.appendMetadata(b), f.extents), f.stamp.Inode, f.stamp.Version)
	}
	l.base, l.digest = l.key.seal(baseFile, b), digest
}

// baseIndex returns the tree of the last round, if any. Blocks outside the given packs are left out, and their files
// lose their stamps, so that they are read and sent again.
func (l *local) baseIndex(packs map[packID]pack, indexes *indexCache) (*blocks.Index, error) {
	data, _ := l.key.open(baseFile, l.base) // without it, all files are read
	index, editor := new(blocks.Index), new(blocks.Editor)
	p := newParser(data)
	for len(p.Left) > 0 {
		f := p.file()
		f.stamp = blocks.Stamp{Inode: p.Number(), Version: p.Number()}
		if err := f.setHashes(editor, packs, indexes); err != nil {
			return nil, err
		}
		index.Entries = append(index.Entries, f.indexEntry())
	}
	if p.Err != nil {
		index.Entries = nil
	}
	return index, nil
}

// setHashes gives a file the hashes of its extents. They stay in the indexes of the packs, so nothing is written.
func (f *file) setHashes(editor *blocks.Editor, packs map[packID]pack, indexes *indexCache) (err error) {
	extents, ends := f.extents, make([]uint32, len(f.extents))
	editor.Lookup = func(n int64) (hash, error) {
		i, _ := slices.BinarySearch(ends, uint32(n)+1)
		e := extents[i]
		x, err := indexes.get(packs[e.pack])
		if err != nil {
			return hash{}, err
		}
		return x.hashes[e.first+e.count-(ends[i]-uint32(n))], nil
	}
	var start uint32
	for i, e := range extents {
		if p, ok := packs[e.pack]; ok && e.first+e.count <= p.blocks {
			x, err := indexes.get(p)
			if err != nil {
				return err
			}
			for n := range e.count {
				editor.Set(int64(start+n), x.hashes[e.first+n])
			}
		} else if e.pack != 0 {
			f.stamp = blocks.Stamp{}
		}
		start += e.count
		ends[i] = start
	}
	f.hashes, err = editor.Finish()
	return err
}
