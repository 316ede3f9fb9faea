package volumefiles

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/datadisk"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/internal/stall"
	"warren.io/warren/runtime/volumebackup"
)

var _ host.BackupLister = (*Scheduler)(nil)

// listEvery is how often a directory is read. Neither a file server nor a stick that is pulled tells inotify.
const listEvery = time.Minute

// watchedDir is a directory whose listing is kept current.
type watchedDir struct {
	dir     string
	stop    chan struct{}
	reading sync.Mutex // so that no older listing replaces a newer one
	guard   stall.Guard
	last    *host.BackupListing // under the mutex of the Scheduler
}

// listers has the Scheduler of each data directory. It is global because each call uses a Store of its own.
var listers sync.Map

// ListBackups implements host.BackupLister.
func (p *Scheduler) ListBackups(dirs []string) map[string]host.BackupListing {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.watched == nil {
		p.watched = map[string]*watchedDir{}
		listers.Store(p.DataDir, p)
	}
	listings := map[string]host.BackupListing{}
	for dir, w := range p.watched {
		if !slices.Contains(dirs, dir) {
			close(w.stop)
			delete(p.watched, dir)
		} else if w.last != nil {
			listings[dir] = *w.last
		}
	}
	for _, dir := range dirs {
		if p.watched[dir] == nil {
			w := &watchedDir{dir: dir, stop: make(chan struct{})}
			p.watched[dir] = w
			p.Background(func(ctx context.Context) { p.watch(ctx, w) })
		}
	}
	return listings
}

func (p *Scheduler) watch(ctx context.Context, w *watchedDir) {
	for {
		go p.refresh(w) // a silent file server must not keep warren from stopping
		select {
		case <-time.After(listEvery):
		case <-w.stop:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (p *Scheduler) refresh(w *watchedDir) {
	w.reading.Lock()
	defer w.reading.Unlock()
	var read, now host.BackupListing
	err := w.guard.Within(listEvery/2, func() (err error) {
		read, err = p.list(w.dir)
		return err
	})
	if err == nil {
		now = read
	} else {
		now.Problem = err.Error()
	}
	p.mu.Lock()
	was := w.last
	w.last = &now
	p.mu.Unlock()
	if was == nil || !sameListing(*was, now) {
		p.OnChange()
	}
}

func sameListing(a, b host.BackupListing) bool {
	return a.Problem == b.Problem && a.SameDisk == b.SameDisk && slices.Equal(a.Newest, b.Newest)
}

// relist reads a directory again before a new backup in it is reported, which would otherwise seem to be gone.
func (s *Store) relist(dir string) {
	lister, _ := listers.Load(s.DataDir)
	p, ok := lister.(*Scheduler)
	if !ok {
		return
	}
	p.mu.Lock()
	named, own := p.watched[dir], p.watched[""]
	p.mu.Unlock()
	if named != nil {
		p.refresh(named)
	}
	if own != nil && dir == s.ownDir() {
		p.refresh(own)
	}
}

// list reads a directory, and creates nothing.
func (s *Store) list(dir string) (l host.BackupListing, err error) {
	if _, err := os.Stat(s.ownDir()); dir == "" && err != nil {
		return l, osfile.IgnoreMissing(err)
	}
	root, dir, err := s.openMounted(dir)
	if err != nil {
		return l, err
	}
	defer root.Close()
	entries, err := fs.ReadDir(root.FS(), ".")
	if err != nil {
		return l, fmt.Errorf("read %s on node %s: %w", dir, s.Node, err)
	}
	byData := map[string][]v1.BackupFile{}
	for _, e := range entries {
		rest := strings.TrimPrefix(e.Name(), "warren-"+s.Cluster+"-")
		data := rest[:max(strings.LastIndex(rest, "-"), 0)]
		if at, ours := volumebackup.ParseFileName(e.Name(), s.Cluster, data); ours && e.Type().IsRegular() {
			byData[data] = append(byData[data], v1.BackupFile{Data: data, Path: filepath.Join(dir, e.Name()), Time: at})
		}
	}
	for _, data := range meta.SortedKeys(byData) {
		l.Newest = append(l.Newest, newestOf(root, byData[data]))
	}
	l.SameDisk = datadisk.SameDisk(dir, filepath.Join(s.DataDir, volumes.Folder))
	return l, nil
}

// newestOf chooses among the backups of a volume, which are sorted by time. A clock may have been wrong, so scheduled
// ones go by their numbers, and others count only if their time has come.
func newestOf(root *os.Root, files []v1.BackupFile) v1.BackupFile {
	newest, highest := files[0], 0
	for _, f := range files {
		number := markNumber(root, filepath.Base(f.Path))
		isManual := number == 0 && time.Until(f.Time) < time.Hour
		if number > highest || isManual {
			newest, highest = f, max(number, highest)
		}
	}
	return newest
}
