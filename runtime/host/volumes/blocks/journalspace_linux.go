package blocks

import (
	"os"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/reflink"
)

// batches is the number of steps in which a journal gives up its space.
const batches = 32

// onDisk returns the space that some bytes of a file take.
func onDisk(n int64) int64 { return (n + 4095) &^ 4095 }

// reserveForJournal checks that there is room to apply the journal, besides other needs. It returns notes.Batch.
func (c *receiver) reserveForJournal(index *Index, other int64) (batch int, _ error) {
	var blocks int64 // each may fill a hole, or be copied on write
	for _, n := range c.journaledBytes {
		blocks += n
	}
	if c.reserve(other+blocks) == nil {
		return 0, nil
	}
	shortage := c.reserveFreeing(other + min(blocks, c.growth(index)))
	if shortage == nil {
		return 0, nil
	}
	f, err := os.OpenFile(c.stage.journal(), os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var st unix.Stat_t
	if unix.Fstat(fd(f), &st) != nil || deallocate(f, st.Size, st.Size+Size) != nil {
		return 0, shortage
	}
	batch, held := c.journaled/batches+1, min(st.Size, st.Blocks*512)
	return batch, c.reserve(other + max(blocks-held, 0) + 2*int64(batch)*Size)
}

// growth returns the most space that the files gain from the journal. ext4 and XFS overwrite a block in its place,
// unless it is shared.
func (c *receiver) growth(index *Index) (sum int64) {
	var disk unix.Statfs_t
	_ = unix.Statfs(c.Dir, &disk) // an unknown file system counts as one that copies on write
	top, err := openRoot(c.Dir)
	if err == nil {
		defer top.close()
	}
	writesInPlace := disk.Type == unix.EXT4_SUPER_MAGIC || disk.Type == unix.XFS_SUPER_MAGIC
	for id, e := range index.files() {
		written := c.journaledBytes[id]
		if written > 0 && writesInPlace && err == nil {
			size := onDisk(e.Size)
			written = min(written, size-top.exclusiveBytes(c.existing[id].Path, size))
		}
		sum += written
	}
	return sum
}

// exclusiveBytes is reflink.Exclusive for a file in the tree. It returns 0 if that is unknown.
func (r *root) exclusiveBytes(path string, end int64) int64 {
	f, err := r.open(path, unix.O_RDONLY, 0)
	if err != nil {
		return 0
	}
	defer f.Close()
	sum, _ := reflink.Exclusive(fd(f), end)
	return sum
}
