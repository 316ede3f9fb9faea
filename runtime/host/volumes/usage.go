package volumes

import (
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host"
)

// usage is the result of the last measurement of a volume.
type usage struct {
	used    int64
	known   bool
	busy    bool
	at      time.Time     // end of the measurement
	took    time.Duration // duration of the measurement
	written int64         // usage of the whole file system then
}

const (
	// minChange is the change of the whole file system after which a volume is measured again, or a tenth of the volume if that is more.
	minChange = 16 << 20
	// minPause is the minimum time between two measurements; they take at most a hundredth of the time.
	minPause     = time.Minute
	maxTimeShare = 100
)

// measure sets the usage of a volume and the free space. It counts the files in the background, and only after the file system as a whole has
// changed, which a single call shows.
func (k *Store) measure(id string, x *volume, s *host.VolumeState) {
	var disk unix.Statfs_t
	if err := unix.Statfs(s.Path, &disk); err != nil {
		s.Problem = err.Error()
		return
	}
	written := int64(disk.Blocks-disk.Bfree) * disk.Bsize
	s.Free = int64(disk.Bavail) * disk.Bsize
	k.mu.Lock()
	defer k.mu.Unlock()
	m := &x.usage
	s.Used, s.Measured = m.used, m.known
	if m.busy || m.known && (time.Since(m.at) < max(minPause, maxTimeShare*m.took) || distance(written, m.written) < max(minChange, m.used/10)) {
		return
	}
	m.busy = true
	go func() {
		k.measuring.Lock()
		defer k.measuring.Unlock()
		began := time.Now()
		used := DiskUsage(k.path(id))
		k.mu.Lock()
		changed := !m.known || used != m.used
		*m = usage{used: used, known: true, at: time.Now(), took: time.Since(began), written: written}
		k.mu.Unlock()
		if changed {
			k.Notify()
		}
	}()
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

// DiskUsage returns the sum of the blocks of all files in a directory. Files with several names count once, and files that disappear meanwhile do not
// count.
func DiskUsage(dir string) (sum int64) {
	type file struct{ dev, ino uint64 }
	seen := map[file]bool{}
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // it is gone
		}
		info, err := e.Info()
		if err != nil {
			return nil //nolint:nilerr // it is gone
		}
		st, ok := info.Sys().(*syscall.Stat_t)
		if !ok {
			return nil
		}
		if st.Nlink > 1 && !e.IsDir() {
			if id := (file{uint64(st.Dev), st.Ino}); seen[id] {
				return nil
			} else {
				seen[id] = true
			}
		}
		size := st.Blocks * 512
		if e.Type().IsRegular() { // XFS preallocates space behind the end of a growing file, and releases it later
			block := int64(st.Blksize) //nolint:unconvert // 32 bits on arm64
			size = min(size, (st.Size+block-1)/block*block)
		}
		sum += size
		return nil
	})
	return sum
}
