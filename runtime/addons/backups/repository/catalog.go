package repository

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"warren.io/warren/runtime/host/volumes/blocks"
)

const (
	// A pack is compacted when the newest backup uses less than one part in sparseRatio of it. So compaction copies
	// at most half as much as has died.
	sparseRatio = 3
	// Packs of less than one part in smallRatio of the usual size are merged when there are more than maxSmallPacks.
	smallRatio    = 8
	maxSmallPacks = 32
)

// catalog knows the blocks that a backup may refer to.
type catalog struct {
	packs   []catalogPack
	filter  filter
	indexes *indexCache
	last    place // that was found
}

type catalogPack struct {
	pack
	isNew   bool // of the running upload
	retired bool
	filling []hash // its blocks, until it has an index
	reused  int    // blocks that the source has offered again
}

type place struct{ slot, number uint32 }

// outdated returns those of some uploads of which the source still has only a small part.
func (c *catalog) outdated(uploads []upload) []upload {
	worth := map[upload]int{}
	for _, p := range c.packs {
		worth[p.upload] += p.reused*sparseRatio - int(p.blocks)
	}
	return slices.DeleteFunc(slices.Clone(uploads), func(u upload) bool { return worth[u] >= 0 })
}

// addStored adds a pack of an earlier upload.
func (c *catalog) addStored(x *packIndex) {
	for _, h := range x.hashes {
		c.filter.add(h, uint32(len(c.packs)))
	}
	c.packs = append(c.packs, catalogPack{pack: x.pack})
}

// addNew adds an empty pack.
func (c *catalog) addNew(p pack) (slot uint32) {
	c.packs = append(c.packs, catalogPack{pack: p, isNew: true})
	return uint32(len(c.packs) - 1)
}

func (c *catalog) addBlock(slot uint32, h hash) {
	p := &c.packs[slot]
	p.filling = append(p.filling, h)
	p.blocks++
	c.filter.add(h, slot)
}

// complete takes the sealed index of a new pack.
func (c *catalog) complete(slot uint32, sealed []byte) error {
	p := &c.packs[slot]
	x, err := c.indexes.folder.openIndex(p.pack, sealed)
	if err != nil {
		return err
	}
	p.filling = nil
	return c.indexes.add(x, c.indexes.local.cache(p.String()+indexSuffix, sealed))
}

// hashesIn returns the blocks of a pack that a backup may refer to.
func (c *catalog) hashesIn(slot uint32) ([]hash, error) {
	if int(slot) >= len(c.packs) || c.packs[slot].retired {
		return nil, nil
	}
	if filling := c.packs[slot].filling; filling != nil {
		return filling, nil
	}
	x, err := c.indexes.get(c.packs[slot].pack)
	if err != nil {
		return nil, err
	}
	return x.hashes, nil
}

// find returns the place of a block. Most follow the one that was found before.
func (c *catalog) find(h hash) (_ place, found bool, _ error) {
	hashes, err := c.hashesIn(c.last.slot)
	if err != nil {
		return place{}, false, err
	}
	if next := int(c.last.number) + 1; next < len(hashes) && hashes[next] == h {
		c.last.number++
		return c.last, true, nil
	}
	for slot := range c.filter.candidates(h, uint32(len(c.packs))) {
		if hashes, err = c.hashesIn(slot); err != nil {
			return place{}, false, err
		}
		if n := slices.Index(hashes, h); n >= 0 {
			c.last = place{slot, uint32(n)}
			return c.last, true, nil
		}
	}
	return place{}, false, nil
}

var errBlockMissing = errors.New("a block was neither sent nor found on the target")

// locate returns the extents of a file with a number of blocks.
func (c *catalog) locate(hashes blocks.List, count int64) (extents []extent, err error) {
	var next int64
	err = hashes.Each(func(n int64, h hash) error {
		at, found, err := c.find(h)
		if !found {
			return cmp.Or(err, errBlockMissing)
		}
		extents = extend(extents, extent{count: uint32(n - next)})
		extents = extend(extents, extent{c.packs[at.slot].id, at.number, 1})
		next = n + 1
		return nil
	})
	return extend(extents, extent{count: uint32(count - next)}), err
}

// locateFiles sets the extents of files, and returns all of them.
func (c *catalog) locateFiles(files []file) (all []extent, err error) {
	for i := range files {
		f := &files[i]
		if f.extents, err = c.locate(f.hashes, f.blockCount()); err != nil {
			return nil, fmt.Errorf("%.200q: %w", f.Path, err)
		}
		all = append(all, f.extents...)
	}
	return all, nil
}

// packsOf returns the packs that extents are in.
func (c *catalog) packsOf(extents []extent) (packs []pack) {
	used := map[packID]bool{}
	for _, e := range extents {
		used[e.pack] = true
	}
	for _, p := range c.packs {
		if used[p.id] {
			packs = append(packs, p.pack)
		}
	}
	return packs
}

// retire forgets the blocks of the earlier packs that are not worth keeping for the live extents, and returns those
// packs. It leaves the archived ones, whose blocks cannot be copied.
func (c *catalog) retire(live []extent, packSize int, isArchived func(pack) bool) (map[packID]bool, error) {
	byPack := map[packID][]extent{}
	for _, e := range live {
		byPack[e.pack] = append(byPack[e.pack], e)
	}
	retired, small := map[packID]bool{}, map[packID]bool{}
	for _, p := range c.packs {
		if p.isNew || isArchived(p.pack) {
			continue
		}
		switch live, err := c.liveBytes(p.pack, byPack[p.id]); {
		case err != nil:
			return nil, err
		case live*sparseRatio < p.indexOffset():
			retired[p.id] = true
		case int(p.size) < packSize/smallRatio:
			small[p.id] = true
		}
	}
	if len(small) > maxSmallPacks {
		maps.Copy(retired, small)
	}
	for i, p := range c.packs {
		c.packs[i].retired = retired[p.id]
	}
	return retired, nil
}

func (c *catalog) liveBytes(p pack, extents []extent) (total int64, _ error) {
	if slices.Contains(extents, extent{p.id, 0, p.blocks}) {
		return p.indexOffset(), nil
	}
	x, err := c.indexes.get(p)
	if err != nil {
		return 0, err
	}
	counted := make([]bool, p.blocks)
	for _, e := range extents {
		for n := e.first; n < min(e.first+e.count, p.blocks); n++ {
			if !counted[n] {
				counted[n] = true
				total += int64(x.offsets[n+1] - x.offsets[n])
			}
		}
	}
	return total, nil
}
