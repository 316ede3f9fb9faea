package blocks

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A baseline costs some transactions of the file system for each changed block, and its writer waits for many of them.
// Comparing a block in the page cache takes a fiftieth of that time. So a large file that is cached, and of which much
// changes in each round, is hot: it has no clone, and is read as on a file system without reflinks.

const (
	// A file becomes hot if a round sends an eighth of it. Its next baseline costs a read of the whole file from the
	// disk, so it stays hot until several rounds in a row have sent less than a 64th.
	hotShare, calmShare = 8, 64
	calmRounds          = 6
	// maxHotBytes can be compared in a short pause on most machines that can cache so much.
	maxHotBytes = 1 << 30
	// After a pause beyond maxHotPause, only half as many bytes may be hot for hotBackoff.
	maxHotPause = 250 * time.Millisecond
	hotBackoff  = time.Hour
)

// hotFiles is a tracker's part. A new process finds them anew.
type hotFiles struct {
	calm    map[uint64]int // by inode: the rounds in a row in which little has changed
	tooMuch int64          // bytes with which a pause was too long
	retryAt time.Time      // until when that counts
}

func (h *hotFiles) has(inode uint64) bool {
	_, has := h.calm[inode]
	return has
}

// budget returns how many bytes of hot files one capture may read.
func (h *hotFiles) budget() int64 {
	if time.Now().Before(h.retryAt) {
		return h.tooMuch / 2
	}
	return min(2*MemoryLimit(), maxHotBytes)
}

// heat is a capture's part. Its maps are by inode.
type heat struct {
	isHot map[uint64]bool // decided once, since the early passes predict the pause
	bytes int64           // in these files
	sent  map[uint64]int64
}

// isHot reports whether this capture reads a file without a clone. The caller holds the tracker's lock.
// A backup never does: most of the file changes during its upload, and the pause would have to hold all that back.
func (c *capture) isHot(f *changedFile) bool {
	inode, hot := f.Stamp.Inode, &c.Tracker.hot
	if is, isDecided := c.heat.isHot[inode]; isDecided {
		return is
	}
	if !c.frequent || !hot.has(inode) {
		return false
	}
	is := c.heat.bytes+f.allocated <= hot.budget() && c.isCached(f.Entry)
	c.heat.isHot[inode] = is
	if is {
		c.heat.bytes += f.allocated
	} else {
		delete(hot.calm, inode)
	}
	return is
}

// isCached reports whether nine tenths of a file are in the page cache.
func (c *capture) isCached(e *Entry) bool {
	if e.Size > maxHotBytes { // it is sparse
		return false
	}
	top, err := openRoot(c.Dir)
	if err != nil {
		return false
	}
	defer top.close()
	f, err := top.open(e.Path, unix.O_RDONLY, e.Stamp.Inode)
	if err != nil {
		return false
	}
	defer f.Close()
	var cached int64
	for _, state := range cachedPages(f, 0, int(e.Size)) {
		cached += int64(state&1) * int64(os.Getpagesize())
	}
	return cached >= e.Size/10*9
}

// noteHeat counts what a pass has sent of the large files that were overwritten.
func (c *capture) noteHeat(files []*changedFile) {
	for _, f := range files {
		if f.allocated >= largeFile && f.isOverwritten() {
			c.heat.sent[f.Stamp.Inode] += f.sent
		}
	}
}

// updateHot decides which files are hot in the next capture, given the error of this one.
func (c *capture) updateHot(ctx context.Context, failure error) {
	_, overran := errors.AsType[*PauseError](failure)
	wasTooMuch := c.heat.bytes > 0 && (overran || c.stats.Pause > maxHotPause)
	isRound := failure == nil && c.frequent && len(c.heat.sent) > 0
	if hasNews := wasTooMuch || isRound; !hasNews || !c.mayShare {
		return
	}
	_ = c.Tracker.use(ctx, func() error { // without the lock, the next capture decides
		if wasTooMuch {
			c.Tracker.hot = hotFiles{tooMuch: c.heat.bytes, retryAt: time.Now().Add(hotBackoff)}
		} else {
			c.rankByHeat()
		}
		return nil
	})
}

func (c *capture) rankByHeat() {
	hot, calm := &c.Tracker.hot, map[uint64]int{}
	room := hot.budget() - c.heat.bytes
	for _, e := range c.index.Entries {
		inode := e.Stamp.Inode
		rounds, is := hot.calm[inode]
		sent, hasChanged := c.heat.sent[inode]
		mayBecome := sent > e.Size/hotShare && e.Size <= room
		switch {
		case !e.HasData():
		case is && !hasChanged: // that costs nothing
			calm[inode] = rounds
		case is && sent > e.Size/calmShare:
			calm[inode] = 0
		case is && rounds+1 < calmRounds:
			calm[inode] = rounds + 1
		case !is && mayBecome && c.isCached(e):
			calm[inode], room = 0, room-e.Size
			c.Tracker.remove(inode)
		}
	}
	hot.calm = calm
}
