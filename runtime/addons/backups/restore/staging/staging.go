// Package staging holds the data of a site on its new machine until all of it has arrived.
//
//	DATA_DIR/volumes/.restore-site/ID/data       a backup that has arrived completely
//	DATA_DIR/volumes/.restore-site/arriving-ID   one that is being fetched
//	DATA_DIR/volumes/.restore-site/commit.json   where each goes, from the moment that they are put in place
//	DATA_DIR/volumes/.recovered-images.tar       imported and removed when the node runs
package staging

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/unfinished"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
	"warren.io/warren/runtime/volumebackup"
)

const (
	commitFile     = "commit.json"
	arrivingPrefix = "arriving-"
	// storeBytes is the least that a new store takes.
	storeBytes = 64 << 20
	// imageFactor is how much more than their archive images take once they are imported and unpacked.
	imageFactor = 3
	// reportInterval is the time between two lines about the progress.
	reportInterval = 10 * time.Second
)

// Area is the staging area in a data directory.
type Area struct{ dataDir, volumes, dir string }

// In returns the area of a data directory.
func In(dataDir string) Area {
	dir := filepath.Join(dataDir, volumes.Folder)
	return Area{dataDir, dir, filepath.Join(dir, unfinished.Prefix+"site")}
}

// ImageArchive returns the file with the images that the node has yet to import.
func (a Area) ImageArchive() string { return filepath.Join(a.volumes, ".recovered-images.tar") }

// HasData reports whether the machine has the data of a volume.
func (a Area) HasData(id string) bool { return osfile.Exists(volumes.DataPath(a.dataDir, id)) }

// needed returns the parts that take room. The state is held in memory.
func needed(plan *restore.Plan) []restore.Part {
	return slices.DeleteFunc(slices.Clone(plan.Parts[1:]), func(p restore.Part) bool { return p.Backup.ID == "" })
}

// diskOf returns the nearest directory of a path that exists, and its device.
func diskOf(path string) (string, uint64) {
	var st unix.Stat_t
	for unix.Stat(path, &st) != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path, st.Dev
}

// CheckSpace returns an error if the plan does not fit on this machine.
func (a Area) CheckSpace(plan *restore.Plan) error {
	forVolumes := -volumes.DiskUsage(a.dir) // what is here is either used or removed
	forNode := int64(storeBytes)
	for _, part := range needed(plan) {
		forVolumes += part.Backup.DiskSpace()
		if part.Of == restore.Images {
			forNode += imageFactor * part.Backup.Bytes
		}
	}
	volumesDir, volumesDisk := diskOf(a.volumes)
	nodeDir, nodeDisk := diskOf(a.dataDir)
	if volumesDisk == nodeDisk {
		forNode += forVolumes
	} else if err := volumes.CheckSpace(forVolumes, volumesDir); err != nil {
		return noSpace(a.volumes, err)
	}
	if err := volumes.CheckSpace(forNode, nodeDir); err != nil {
		return noSpace(a.dataDir, err)
	}
	return nil
}

func noSpace(dir string, err error) error {
	return fmt.Errorf("%s: %w\ntry: mount a larger disk there, or --skip volume/NAME and restore that on another node", dir, err)
}

// WithRemedy adds the way out to an error in fetching a backup.
func WithRemedy(err error, b restore.Backup) error {
	skip := ""
	if b.Of != restore.State {
		skip = ", or --skip " + string(b.Of)
	}
	switch {
	case errors.Is(err, encryption.ErrDamaged):
		return fmt.Errorf("%w\ntry: warrenctl backup verify URL, after which this command avoids the damage; "+
			"or an earlier backup with --at TIME%s", err, skip)
	case b.Archived:
		return fmt.Errorf("%w\ntry: the same command when the provider is done%s", err, skip)
	case errors.Is(err, host.ErrNoSpace), errors.Is(err, unix.ENOSPC):
		return fmt.Errorf("%w\ntry: a larger disk%s", err, skip)
	case errors.Is(err, context.Canceled):
		err = errors.New("interrupted")
	}
	return fmt.Errorf("%w\ntry: the same command again, which keeps what has arrived", err)
}

// Fetch fetches the parts of a plan that have not arrived yet.
func (a Area) Fetch(ctx context.Context, source *restore.Source, plan *restore.Plan, report io.Writer) error {
	parts := needed(plan)
	if err := a.keepOnly(parts); err != nil {
		return err
	}
	var missing []restore.Backup
	for _, part := range parts {
		if !osfile.Exists(filepath.Join(a.dir, part.Backup.ID)) {
			missing = append(missing, part.Backup)
		}
	}
	if err := source.Hold(ctx, missing...); err != nil {
		_, _ = fmt.Fprintln(report, "warning:", err)
	}
	for _, b := range missing {
		if err := a.fetch(ctx, source, b, report); err != nil {
			return fmt.Errorf("%s: %w", b.Of, WithRemedy(err, b))
		}
	}
	return nil
}

func (a Area) keepOnly(parts []restore.Part) error {
	if err := os.MkdirAll(a.dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(a.dir)
	for _, e := range entries {
		id := strings.TrimPrefix(e.Name(), arrivingPrefix)
		isNeeded := slices.ContainsFunc(parts, func(p restore.Part) bool { return p.Backup.ID == id })
		if !isNeeded && e.IsDir() {
			err = errors.Join(err, unfinished.Remove(filepath.Join(a.dir, e.Name())))
		}
	}
	return err
}

func (a Area) fetch(ctx context.Context, source *restore.Source, b restore.Backup, report io.Writer) error {
	dir := filepath.Join(a.dir, arrivingPrefix+b.ID)
	err := Unpack(ctx, source, b, dir, reportInterval, func(written int64) error {
		_, _ = fmt.Fprintf(report, "fetching %s: %s of %s\n", b.Of, v1.Size(meta.Bytes(written)), v1.Size(meta.Bytes(b.Bytes)))
		return nil
	})
	if err != nil {
		return err
	}
	return durable.Rename(dir, filepath.Join(a.dir, b.ID))
}

// Unpack restores a backup as the folder "data" of a directory, and syncs it. It resumes an earlier attempt, leaves the
// disk its reserve, and reports its progress at an interval.
func Unpack(ctx context.Context, source *restore.Source, b restore.Backup, dir string, every time.Duration,
	progress func(written int64) error) error {
	var reported time.Time
	walk := func(to volumebackup.Sink) error { return source.Walk(ctx, b, to) }
	return FillFromWalk(ctx, dir, b.WalkID(), walk, func(written int64) error {
		if time.Since(reported) < every {
			return nil
		}
		reported = time.Now()
		return progress(written)
	})
}

// Begin records where the volumes of a plan will go, for Undo.
func (a Area) Begin(plan *restore.Plan) error {
	places := map[string]string{}
	for _, part := range needed(plan) {
		if part.Of != restore.Images && !part.Kept {
			places[part.Backup.ID] = part.Backup.About().VolumeID()
		}
	}
	return a.record(places)
}

func (a Area) record(places map[string]string) error {
	text, err := json.Marshal(places)
	if err != nil {
		return err
	}
	return durable.WriteBlocking(filepath.Join(a.dir, commitFile), text)
}

// Committing reports whether Begin was called, and Remove was not.
func (a Area) Committing() bool { return osfile.Exists(filepath.Join(a.dir, commitFile)) }

// Install puts the volumes and the images in place.
func (a Area) Install(plan *restore.Plan, turn int64, report io.Writer) error {
	if err := os.RemoveAll(a.ImageArchive()); err != nil {
		return err
	}
	for _, part := range needed(plan) {
		b := part.Backup
		dir, id := filepath.Join(a.dir, b.ID), b.About().VolumeID()
		var kept string
		var err error
		switch {
		case part.Of == restore.Images:
			err = a.linkImages(filepath.Join(dir, "data", restore.ImagesFile))
		case !part.Kept:
			kept, err = volumes.AddRecovered(a.dataDir, id, dir, turn, b.Ancestors)
		case !osfile.Exists(volumes.KeptDataPath(a.dataDir, id)):
			err = volumes.AddKept(a.dataDir, id, dir, b.Ancestors...)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", part.Of, err)
		}
		if kept != "" {
			_, _ = fmt.Fprintf(report, "warning: what this machine had of %s is now the kept data %s\n", part.Of, kept)
		}
	}
	return nil
}

// linkImages leaves the archive in the area too, for another attempt.
func (a Area) linkImages(file string) error {
	if err := os.Link(file, a.ImageArchive()); err != nil {
		return err
	}
	return durable.SyncDir(a.volumes)
}

// Undo takes back the volumes that Install has put in place. No task may have used them.
func (a Area) Undo() error {
	text, err := os.ReadFile(filepath.Join(a.dir, commitFile))
	if err != nil {
		return err
	}
	var places map[string]string
	if err := json.Unmarshal(text, &places); err != nil {
		return fmt.Errorf("%s is damaged; remove it, and recover with --force: %w", a.dir, err)
	}
	for backup, id := range places {
		if staged := filepath.Join(a.dir, backup); !osfile.Exists(staged) && a.HasData(id) {
			if err := durable.Rename(filepath.Join(a.volumes, id), staged); err != nil {
				return err
			}
		}
	}
	return a.record(nil)
}

// Remove removes the area, if there is one.
func (a Area) Remove() error { return unfinished.Remove(a.dir) }
