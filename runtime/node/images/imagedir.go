package images

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/treetar"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store/durable"
)

// This file imports the image archives in a directory, at the start and whenever they change.

const (
	// settled is how long a file must not have changed before it is read: somebody may still be writing it.
	settled = 2 * time.Second
	// maxUnsettled is the number of looks after which Wait returns although files keep changing.
	maxUnsettled = 15
)

// ImportHost is a machine that keeps images.
type ImportHost interface {
	ImportImage(context.Context, io.Reader, host.ImportOptions) ([]host.Image, error)
	HasArchive(context.Context, host.Archive) (bool, error)
	SetArchives(ctx context.Context, names []string) error
}

// DirImporter imports the archives in Dir and keeps their images as long as they are there. It removes nothing.
type DirImporter struct {
	Dir  string // "" for none
	Host ImportHost
	Log  logr.Logger
	// SetHealth is told how the directory stands.
	SetHealth func(error)
	Record    func(context.Context, host.Event)

	first   chan struct{} // closed after the first look
	trigger chan struct{}
	failed  map[host.Archive]error // not tried again until they change
	logged  string
	looks   int
}

// NewDirImporter returns a DirImporter that has not looked yet.
func NewDirImporter(dir string) *DirImporter {
	return &DirImporter{Dir: dir, first: make(chan struct{}), trigger: make(chan struct{}, 1), failed: map[host.Archive]error{}}
}

// Wait returns after the first look at the directory.
func (i *DirImporter) Wait(ctx context.Context) {
	chans.Wait(ctx, i.first)
}

// Trigger has the directory looked at again.
func (i *DirImporter) Trigger() {
	chans.Notify(i.trigger)
}

// Run imports archives until ctx ends. Without a directory no image is kept for the sake of an archive.
func (i *DirImporter) Run(ctx context.Context) error {
	if i.Dir == "" {
		close(i.first)
		if err := i.Host.SetArchives(ctx, nil); err != nil && ctx.Err() == nil {
			i.Log.Error(err, "cannot release the images of earlier archives")
		}
		return nil
	}
	w := manifest.DirWatcher{Dir: i.Dir, Files: archives, OnChange: i.look, Trigger: i.trigger}
	return w.Run(ctx)
}

// look imports what is new, and returns when to look again.
func (i *DirImporter) look(ctx context.Context) (after time.Duration) {
	files, err := archives(i.Dir)
	errs, names := []error{err}, []string{}
	for _, path := range files {
		wait, err := i.importFile(ctx, path)
		if ctx.Err() != nil {
			return 0
		}
		errs, names = append(errs, err), append(names, archiveName(path))
		if wait > 0 && (after == 0 || wait < after) {
			after = wait
		}
	}
	if len(names) > 0 { // an empty directory may be one whose disk is not mounted
		errs = append(errs, i.Host.SetArchives(ctx, names))
	}
	if err := errors.Join(errs...); err != nil || after == 0 {
		i.report(ctx, err, len(names))
	}
	if i.looks++; after != settled || i.looks == maxUnsettled {
		if !chans.IsClosed(i.first) {
			close(i.first)
		}
	}
	return after
}

// importFile imports an archive unless that was done, and returns when to look at it again.
func (i *DirImporter) importFile(ctx context.Context, path string) (time.Duration, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	id := host.Archive{Name: archiveName(path), Version: fmt.Sprintf("%d %d", info.Size(), info.ModTime().UnixNano())}
	if err := i.failed[id]; err != nil {
		return 0, err
	}
	if done, err := i.Host.HasArchive(ctx, id); err != nil || done {
		return 0, err
	}
	if time.Since(info.ModTime()).Abs() < settled {
		return settled, nil
	}
	err = i.load(ctx, path, id)
	if err == nil || ctx.Err() != nil {
		return 0, nil
	}
	err = fmt.Errorf("%s: %w", path, err)
	if durable.IsDiskError(err) {
		return time.Minute, err
	}
	i.failed[id] = err
	return 0, err
}

func (i *DirImporter) load(ctx context.Context, path string, id host.Archive) error {
	f, err := openArchive(ctx, path)
	if err != nil {
		return err
	}
	defer f.Close()
	started := time.Now()
	images, err := i.Host.ImportImage(ctx, f, host.ImportOptions{Archive: id})
	if err != nil {
		return err
	}
	names := []string{}
	for _, image := range images {
		names = append(names, image.Name)
		if image.Name == image.Digest {
			i.Record(ctx, host.Event{Warning: true, Reason: "ImageWithoutName",
				Message: fmt.Sprintf("%s does not name its image; to name it: warrenctl image tag %s NAME:TAG", path, image.Digest)})
		}
	}
	i.Log.Info("images imported", "file", path, "images", names, "took", time.Since(started).Round(time.Millisecond).String())
	return nil
}

// report tells people and /readyz how the directory stands.
func (i *DirImporter) report(ctx context.Context, err error, count int) {
	i.SetHealth(err)
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text == i.logged && i.looks > 0 {
		return
	}
	i.logged = text
	if err == nil {
		i.Log.Info("all image archives are imported", "dir", i.Dir, "archives", count)
		return
	}
	i.Log.Error(err, "not all image archives are imported, the others are used", "dir", i.Dir)
	i.Record(ctx, host.Event{Warning: true, Reason: "ImagesRefused", Message: strings.ReplaceAll(text, "\n", "; ")})
}

// extensions are those of image archives.
var extensions = []string{".tar", ".tar.gz", ".tgz", ".tar.zst", ".tzst", ".tar.xz", ".txz", ".tar.bz2", ".tbz2", ".tbz"}

// layoutIndex stands for the OCI layout that it is in: it is written last, and again with each change.
const layoutIndex = "index.json"

// archiveName returns the name of an archive, which may be a directory, in its folder.
func archiveName(path string) string {
	if filepath.Base(path) == layoutIndex {
		path = filepath.Dir(path)
	}
	return filepath.Base(path)
}

func openArchive(ctx context.Context, path string) (io.ReadCloser, error) {
	if filepath.Base(path) == layoutIndex {
		return treetar.Stream(ctx, filepath.Dir(path))
	}
	return os.Open(path)
}

// archives lists the archives of a directory by name, but for hidden files: copies are made under such names.
func archives(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, e := range entries {
		name := e.Name()
		if strings.HasPrefix(name, ".") {
			continue
		}
		path := filepath.Join(dir, name)
		if _, err := os.Stat(filepath.Join(path, layoutIndex)); err == nil {
			out = append(out, filepath.Join(path, layoutIndex))
			continue
		}
		if !slices.ContainsFunc(extensions, func(end string) bool { return strings.HasSuffix(strings.ToLower(name), end) }) {
			continue
		}
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			continue
		}
		out = append(out, path)
	}
	return out, nil
}
