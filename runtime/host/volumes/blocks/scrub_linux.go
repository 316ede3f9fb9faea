package blocks

import (
	"errors"
	"io"
	"iter"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

// Rounds trust stamps, baselines and disks. The scrub checks that trust: both sides slowly compare their files with
// the index that they share. The clock says which groups are due, so a restart loses nothing and nothing is written.
const (
	// scrubCycle is about a week, but no multiple of a day, since a shop may be off at night.
	scrubCycle = 173 * time.Hour
	// scrubPace is the least time for a group. It makes the cycle longer from about 60 GiB or 60,000 files on.
	scrubPace = 10 * time.Second
	// maxScrubbed bounds the groups of one round.
	maxScrubbed = 64
)

// periodSince returns the period from a time until now, which then replaces that time. The first period is empty.
func periodSince(last *time.Time) period {
	p := period{*last, time.Now()}
	if *last = p.end; p.start.IsZero() {
		return period{}
	}
	return p
}

// due yields the numbers of the groups to scrub for a period.
func (x *Index) due(p period) iter.Seq2[*Entry, int64] {
	return func(yield func(*Entry, int64) bool) {
		var total, n int64
		for _, e := range x.Entries {
			for range e.Blocks.groups() {
				total++
			}
		}
		cycle := int64(scrubCycle.Seconds())
		for cycle < total*int64(scrubPace.Seconds()) { // in steps, so that the position stays as the tree grows
			cycle *= 2
		}
		position := func(t time.Time) int64 { return t.Unix()/cycle*total + t.Unix()%cycle*total/cycle }
		first := position(p.start)
		count := min(position(p.end)-first, maxScrubbed)
		if count <= 0 {
			return
		}
		for _, e := range x.Entries {
			for number := range e.Blocks.groups() {
				if (n+total-first%total)%total < count && !yield(e, number) {
					return
				}
				n++
			}
		}
	}
}

// mismatches returns the blocks of a group that a file does not have, or that cannot be read.
func (g *group) mismatches(f *os.File, size int64, key Key) (mask uint64) {
	buffer := buffers.Get().(*[groupSize]byte)
	defer buffers.Put(buffer)
	data := buffer[:min(groupSize, size-g.number*groupSize)]
	disableReadahead(f)
	n, err := readUncached(f, data, g.number*groupSize)
	for i := 0; i*Size < len(data); i++ {
		end := min((i+1)*Size, len(data))
		block := data[i*Size : end]
		switch {
		case end > n && !errors.Is(err, io.EOF):
			mask |= 1 << i
		case g.hashes[i] == Hash{}:
			mask |= bit(slices.Max(block) != 0) << i
		default:
			mask |= bit(key.Sum(block) != g.hashes[i]) << i
		}
	}
	return mask
}

// withoutStamp returns the index with a copy of an entry that has no stamp, so that its file is read whole.
func (x *Index) withoutStamp(path string) (*Index, *Entry) {
	old := x.Find(path)
	e, entries := *old, slices.Clone(x.Entries)
	e.Stamp.Version = 0
	entries[slices.Index(entries, old)] = &e
	return &Index{entries}, &e
}

// scrub compares the source with the base. The groups of a file that has changed are read with its dirty blocks.
func (c *capture) scrub() error {
	top, err := openRoot(c.Dir)
	if err != nil {
		return err
	}
	defer top.close()
	var groups groupReader
	for e, number := range c.Base.due(c.scrubbed) {
		g, err := groups.read(e.Blocks, number)
		if err != nil {
			return err
		}
		f, err := top.open(e.Path, unix.O_RDONLY, e.Stamp.Inode)
		if err != nil {
			continue // the walk finds out why
		}
		differs := e.Stamp.holds(f) && g.mismatches(f, e.Size, c.Key) != 0
		if inode := e.Stamp.Inode; !e.Stamp.holds(f) {
			if c.unscrubbed[inode] == nil {
				c.unscrubbed[inode] = blockSet{}
			}
			c.unscrubbed[inode][g.number] = wholeGroup
		} else if differs {
			c.index, _ = c.index.withoutStamp(e.Path)
			c.stats.Damaged = e.Path
		}
		f.Close()
	}
	return nil
}

// damagedHash is the hash of no block, so the sender replaces whatever has it.
var damagedHash = Hash{1}

// withDamage returns the list with damagedHash for some blocks of a group.
func (l List) withDamage(number int64, mask uint64) (List, error) {
	var editor Editor
	editor.begin(l, nil)
	for i := range int64(groupBlocks) {
		if mask&(1<<i) != 0 {
			editor.Set(number*groupBlocks+i, damagedHash)
		}
	}
	return editor.Finish()
}

// scrub compares the copy with its index, and marks damaged blocks there. The round then fetches them.
func (c *receiver) scrub() error {
	p := periodSince(&c.Memory.scrubbed)
	if p == (period{}) {
		return nil
	}
	if err := c.loadBase(); err != nil {
		return err
	}
	top, err := openRoot(c.Dir)
	if err != nil {
		return err
	}
	defer top.close()
	index := c.base
	var groups groupReader
	for e, number := range c.base.due(p) {
		g, err := groups.read(e.Blocks, number)
		if err != nil {
			return err
		}
		f, err := top.open(e.Path, unix.O_RDONLY, 0)
		if err != nil {
			return err
		}
		_ = unix.Fadvise(fd(f), g.number*groupSize, groupSize, unix.FADV_DONTNEED) // the disk is in question
		mask := g.mismatches(f, e.Size, c.notes.Key)
		if f.Close(); mask == 0 {
			continue
		}
		index, e = index.withoutStamp(e.Path)
		if e.Blocks, err = e.Blocks.withDamage(number, mask); err != nil {
			return err
		}
		c.round.Damaged = e.Path
	}
	if index == c.base {
		return nil
	}
	if c.notes.Index, err = c.writeIndex(c.notes.Index, c.base, index, index.digest()); err != nil {
		return err
	}
	c.base = index
	if err := mirror.Sync(c.Notes); err != nil {
		return err
	}
	return c.writeNotes(c.notes)
}
