package repository

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"warren.io/warren/runtime/internal/volume/blocks"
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
	packs  []catalogPack
	places map[hash]place
}

type catalogPack struct {
	pack
	offsets []uint32 // nil for a pack of the running upload
	reused  int      // blocks that the source has offered again
}

type place struct{ slot, number uint32 }

// pending is the place of a block that is being compressed.
var pending = place{slot: math.MaxUint32}

// outdated returns those of some uploads of which the source still has only a small part.
func (c *catalog) outdated(uploads []upload) []upload {
	worth := map[upload]int{}
	for _, p := range c.packs {
		worth[p.upload] += p.reused*sparseRatio - int(p.blocks)
	}
	return slices.DeleteFunc(slices.Clone(uploads), func(u upload) bool { return worth[u] >= 0 })
}

func (c *catalog) addPack(p pack) (slot uint32) {
	c.packs = append(c.packs, catalogPack{pack: p})
	return uint32(len(c.packs) - 1)
}

func (c *catalog) addIndex(x *packIndex) {
	slot := c.addPack(x.pack)
	c.packs[slot].offsets = x.offsets
	for n, h := range x.hashes {
		c.places[h] = place{slot, uint32(n)}
	}
}

// locate returns the extents of a file with a number of blocks.
func (c *catalog) locate(hashes blocks.List, count int64) (extents []extent, err error) {
	var next int64
	for n, h := range hashes.All() {
		at, ok := c.places[h]
		if !ok {
			return nil, errors.New("a block was neither sent nor found on the target")
		}
		extents = extend(extents, extent{count: uint32(n - next)})
		extents = extend(extents, extent{c.packs[at.slot].id, at.number, 1})
		next = n + 1
	}
	return extend(extents, extent{count: uint32(count - next)}), nil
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
func (c *catalog) retire(live []extent, packSize int, isArchived func(pack) bool) map[packID]bool {
	byPack := map[packID][]extent{}
	for _, e := range live {
		byPack[e.pack] = append(byPack[e.pack], e)
	}
	retired, small := map[packID]bool{}, map[packID]bool{}
	for _, p := range c.packs {
		switch {
		case p.offsets == nil, isArchived(p.pack):
		case p.liveBytes(byPack[p.id])*sparseRatio < p.indexOffset():
			retired[p.id] = true
		case int(p.size) < packSize/smallRatio:
			small[p.id] = true
		}
	}
	if len(small) > maxSmallPacks {
		maps.Copy(retired, small)
	}
	maps.DeleteFunc(c.places, func(_ hash, at place) bool { return retired[c.packs[at.slot].id] })
	return retired
}

func (p catalogPack) liveBytes(extents []extent) (total int64) {
	counted := make([]bool, p.blocks)
	for _, e := range extents {
		for n := e.first; n < min(e.first+e.count, p.blocks); n++ {
			if !counted[n] {
				counted[n] = true
				total += int64(p.offsets[n+1] - p.offsets[n])
			}
		}
	}
	return total
}
