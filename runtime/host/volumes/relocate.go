package volumes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/internal/osfile"
)

// An entry goes from one root to the other in four steps, of which the second commits:
//
//  1. It is copied to .relocating-NAME in the other root.
//  2. It becomes .relocated-NAME.
//  3. The copy gets its name.
//  4. The original is removed.
const (
	relocatingPrefix = ".relocating-"
	relocatedPrefix  = ".relocated-"
)

// relocating has the copies that this process is making. poolMu guards it.
var relocating = map[string]int{}

// relocation is an entry on its way to the other root.
type relocation struct {
	folders
	entry    string
	from, to string // the entry and its copy
}

// beginRelocation must be followed by end.
func (f folders) beginRelocation(entry string) relocation {
	r, root := relocation{folders: f, entry: entry, from: f.find(entry)}, f.pool().Content()
	if f.inPool(r.from) {
		root = f.dir
	}
	r.to = filepath.Join(root, relocatingPrefix+url.PathEscape(entry))
	poolMu.Lock()
	defer poolMu.Unlock()
	relocating[r.to]++
	return r
}

func (r relocation) end() {
	poolMu.Lock()
	if relocating[r.to]--; relocating[r.to] == 0 {
		delete(relocating, r.to)
	}
	poolMu.Unlock()
}

// makeRoom fails unless the rest of the copy fits.
func (r relocation) makeRoom() error {
	return CheckSpace(DiskUsage(r.from)-DiskUsage(r.to), filepath.Dir(r.to))
}

// commit puts a complete copy in the place of the entry.
func (r relocation) commit() error {
	if err := mirror.Sync(r.to); err != nil {
		return err
	}
	poolMu.Lock()
	defer poolMu.Unlock()
	if err := r.rename(r.from, relocatedPrefix+url.PathEscape(r.entry)); err != nil {
		return err
	}
	return r.completeRelocations()
}

// completeRelocations takes the third step of those that are committed. The caller holds poolMu.
func (f folders) completeRelocations() error {
	for _, name := range f.prefixed(relocatedPrefix) {
		entry, err := url.PathUnescape(name)
		if err != nil {
			return err
		}
		original, copied := f.find(relocatedPrefix+name), f.find(relocatingPrefix+name)
		if mayExist(copied) {
			if err := f.rename(copied, entry); err != nil {
				return err
			}
		}
		if mayExist(f.find(entry)) {
			err = errors.Join(osfile.IgnoreMissing(clearLimit(filepath.Join(original, contentDir))), f.discard(original))
		} else { // the pool was given up
			err = f.rename(original, entry)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// discard leaves a directory to the next sweep.
func (f folders) discard(dir string) error { return f.rename(dir, removedPrefix+rand.Text()) }

// discardAbandoned discards the copies that nobody is making, and reports whether there were any.
func (f folders) discardAbandoned() (found bool) {
	poolMu.Lock()
	defer poolMu.Unlock()
	for _, name := range f.prefixed(relocatingPrefix) {
		if dir := f.find(relocatingPrefix + name); relocating[dir] == 0 && !mayExist(f.find(relocatedPrefix+name)) {
			found = f.discard(dir) == nil || found
		}
	}
	return found
}

// removeDiscarded frees the space of what relocations have left.
func (f folders) removeDiscarded() error {
	f.discardAbandoned()
	return f.removeGone()
}

func (f folders) removeGone() (err error) {
	for _, name := range f.prefixed(removedPrefix) {
		if removedPrefix+name != baselinesDir {
			err = errors.Join(err, f.removeAll(removedPrefix+name))
		}
	}
	return err
}

// relocate moves an entry that nothing uses to the other root.
func (f folders) relocate(ctx context.Context, entry string) (err error) {
	r := f.beginRelocation(entry)
	defer func() {
		r.end()
		err = errors.Join(err, f.removeDiscarded())
	}()
	if err := errors.Join(RemoveAll(r.to), r.makeRoom()); err != nil {
		return err
	}
	if err := copyTree(ctx, r.from, r.to); err != nil {
		return err
	}
	return r.commit()
}

// MoveIntoPool moves data into the automatic pool if it is on plain storage. Nothing may use it.
func MoveIntoPool(ctx context.Context, dataDir, id string) error {
	f := foldersOf(dataDir)
	if top := f.find(id); !mayExist(top) || f.storageOf(top) != v1.StoragePlain || readMark(top).OwnDisk {
		return nil
	}
	if err := f.ensurePool(ctx); err != nil {
		return err
	}
	return f.relocate(ctx, id)
}

// DissolvePool moves everything out of the mounted automatic pool, and removes it. Nothing may use the volumes.
func DissolvePool(ctx context.Context, dataDir string) error {
	k := &env{folders: foldersOf(dataDir)}
	if err := errors.Join(k.finishInterrupted(ctx), k.removeDiscarded()); err != nil {
		return err
	}
	entries, _, err := k.poolEntries()
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !k.inPool(k.find(entry)) {
			return fmt.Errorf("%s is also in %s; remove one of them", k.find(entry), k.pool().Content())
		}
		if err := k.relocate(ctx, entry); err != nil {
			return fmt.Errorf("%s: %w", entry, err)
		}
	}
	return k.removeEmptyPool()
}
