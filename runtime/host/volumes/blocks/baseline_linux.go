package blocks

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/host/volumes/reflink"
)

// baseline is a clone of the whole blocks of a file. A shared block is never overwritten, so the file equals the clone
// wherever both still use the same blocks.
type baseline struct {
	name     string // in a Tracker; "" if it ends with its capture
	used     time.Time
	versions []version // oldest first

	clone    *os.File
	layout   reflink.Layout // of the clone, if it is known
	unsynced bool
}

// version is the content of the file that some index has. It equals the clone except in the dirty blocks.
type version struct {
	reader uint64 // derived from the index's key
	stamp  uint64 // Stamp.Version
	dirty  blockSet
}

// maxVersions is enough for a standby, a move and four backup targets. Each has two, in case the newer one is lost.
const maxVersions = 12

// maxFragments is the number of fragments from which it is worth a second write to avoid more.
var maxFragments = 256

func (b *baseline) close() {
	if b.clone != nil {
		b.clone.Close()
	}
	b.clone, b.layout = nil, nil
}

func (b *baseline) find(reader, stamp uint64) (blockSet, bool) {
	i := slices.IndexFunc(b.versions, func(v version) bool { return v.reader == reader && v.stamp == stamp })
	if i < 0 {
		return nil, false
	}
	return b.versions[i].dirty, true
}

// addVersion adds a version, and forgets all others of its reader but the one with a stamp.
func (b *baseline) addVersion(added version, keep uint64) {
	b.versions = slices.DeleteFunc(b.versions, func(v version) bool {
		return v.reader == added.reader && (v.stamp != keep || v.stamp == added.stamp)
	})
	b.versions = append(b.versions[max(len(b.versions)+1-maxVersions, 0):], added)
}

// update is a plan to bring a baseline up to date.
type update struct {
	reflink.Difference
	size    int64
	changes bool
}

// planUpdate compares the clone with its file, and marks the difference in all versions.
// They have to be on disk before the plan is carried out.
func (b *baseline) planUpdate(ctx context.Context, file *os.File) (u update, err error) {
	var is, was unix.Stat_t
	if err := errors.Join(unix.Fstat(fd(file), &is), unix.Fstat(fd(b.clone), &was)); err != nil {
		return u, err
	}
	u.size = wholeBlocks(is.Size)
	if u.Difference, err = reflink.Compare(ctx, fd(file), fd(b.clone), nil, u.size); err != nil {
		return u, err
	}
	if was.Size-u.size > maxCut {
		b.versions = nil
	}
	for _, v := range b.versions {
		for _, r := range u.Ranges {
			v.dirty.add(r.Start, r.End)
		}
		v.dirty.add(u.size, was.Size)
	}
	u.changes = len(u.Ranges) > 0 || u.size != was.Size
	return u, nil
}

// maxCut is the largest truncation that is worth recording. A sparse file can have any size.
const maxCut = 16 << 30

// apply carries out a plan. The file may have changed again, and it may end at any point.
func (b *baseline) apply(ctx context.Context, u update, file *os.File) error {
	if !u.changes {
		return nil
	}
	b.layout, b.unsynced = nil, true
	if err := b.clone.Truncate(u.size); err != nil {
		return err
	}
	var gaps []reflink.Range
	for _, r := range u.Ranges {
		if r.Gap {
			u.Fragments += 2
		}
		if r.Gap && u.Fragments > maxFragments && b.name != "" {
			gaps = append(gaps, r)
		} else if err := errors.Join(reflink.Clone(fd(b.clone), fd(file), r.Start, r.End), ctx.Err()); err != nil {
			return err
		}
	}
	return reflink.Refill(ctx, b.clone, file, gaps)
}

func fd(f *os.File) int { return int(f.Fd()) }

// wholeBlocks rounds a size down.
func wholeBlocks(size int64) int64 { return size - size%Size }

func (b *baseline) appendTo(list []byte) []byte {
	list = appendNumbers(appendText(list, b.name), uint64(len(b.versions)))
	for _, v := range b.versions {
		list = appendNumbers(list, v.reader, v.stamp, uint64(len(v.dirty)))
		for number, mask := range v.dirty {
			list = appendNumbers(list, uint64(number), mask)
		}
	}
	return list
}

// parseBaseline is the reverse of appendTo. The process that wrote it may have died before it synced the clone.
func parseBaseline(m *mirror.Reader) *baseline {
	b := &baseline{name: m.Text(), used: time.Now(), unsynced: true}
	for n := m.Number(); n > 0 && m.Err == nil; n-- {
		v := version{reader: m.Number(), stamp: m.Number(), dirty: blockSet{}}
		for groups := m.Number(); groups > 0 && m.Err == nil; groups-- {
			number := int64(m.Number())
			v.dirty[number] = m.Number()
		}
		b.versions = append(b.versions, v)
	}
	return b
}
