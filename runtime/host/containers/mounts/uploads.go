package mounts

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/containers/sources"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// reasonFilesKept is that of the event about uploaded files that have not replaced those of a volume.
const reasonFilesKept = "FilesKept"

func ownerOf(usr specs.User) upload.Owner { return upload.Owner{UID: int(usr.UID), GID: int(usr.GID)} }

// archiveOf returns the archive that a mount extracts, or has as its seed.
func (mk *Maker) archiveOf(t host.Task, m *v1.Mount) (upload.Archive, error) {
	value, err := mk.Sources.Archive(t, m)
	if m.ArchiveImage != "" {
		return upload.FromParts(value, mk.ReadPart), err
	}
	return upload.FromGzip(value), err
}

func (mk *Maker) extract(t host.Task, m *v1.Mount, usr specs.User, dir string) error {
	archive, err := mk.archiveOf(t, m)
	if err != nil {
		return err
	}
	return sources.Classify(upload.Extract(archive, dir, ownerOf(usr)))
}

// fillFromUpload gives a new volume the files of a seed that it follows.
func (mk *Maker) fillFromUpload(t host.Task, m *v1.Mount, usr specs.User, dir string) error {
	isReset := slices.ContainsFunc(t.Volumes, func(v host.Volume) bool { return v.Name == m.Volume && v.Made })
	if !isReset && m.ArchiveImage == "" && mk.Overlays().MayHaveChanges(keyOf(t, m)) {
		return mk.fillWithChanges(t, m, usr, dir)
	}
	return mk.extract(t, m, usr, dir)
}

// follow merges the changes of a seed into its volume.
func (mk *Maker) follow(t host.Task, m *v1.Mount, v host.Volume, usr specs.User, isFilled bool) error {
	if m.NoCopy { // its directory may get files later; without the record, they are conflicts then
		_ = mk.Volumes.WithUpload(v.ID(), upload.Volume.StartsEmpty)
	}
	if !m.Seed.Follow {
		return nil
	}
	archive, err := mk.archiveOf(t, m)
	if err != nil {
		return err
	}
	request := upload.Request{Archive: archive, Task: t.UID, Volume: v.UID, User: ownerOf(usr), IsFilled: isFilled}
	if t.MustFinish { // the UID of a CronJob's run is a time
		request.Task = 0
	}
	var kept []string
	err = mk.Volumes.WithUpload(v.ID(), func(dir upload.Volume) (err error) {
		kept, err = dir.Update(request)
		return err
	})
	if errors.As(err, new(upload.ConflictError)) {
		err = fmt.Errorf("%w; copy the version that is to stay over the other one with warrenctl cp, and deploy again", err)
	}
	if err != nil {
		return fmt.Errorf("volume %s: %w", v.Name, sources.Classify(err))
	}
	if len(kept) > 0 {
		message := fmt.Sprintf("volume %s keeps its own version of %s; warrenctl cp replaces it", v.Name, upload.Abbreviate(kept, len(kept)))
		mk.Emit(host.Event{Task: t.Name, Warning: true, Reason: reasonFilesKept, Message: message})
	}
	return nil
}

// UploadsOf returns the directory for the large archives of a container. It lasts as long as the task's emptyDirs.
func (mk *Maker) UploadsOf(t host.Task) string {
	return filepath.Join(emptyDirsOf(mk.Paths, t), ".uploads-"+t.Name)
}

// mountLargeUploads adds the read-only archives that do not fit into memory.
func (mk *Maker) mountLargeUploads(made *Set, t host.Task, usr specs.User) error {
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.ArchiveImage == "" || m.Secret == "" {
			continue
		}
		dir := filepath.Join(mk.UploadsOf(t), v1.ImageDigest(m.ArchiveImage))
		if fresh := dir + ".new"; !osfile.Exists(dir) {
			err := cmp.Or(os.RemoveAll(fresh), os.MkdirAll(fresh, 0o700))
			if err == nil {
				err = mk.extract(t, m, usr, fresh)
			}
			if err == nil {
				err = durable.Rename(fresh, dir)
			}
			if err != nil {
				return fmt.Errorf("unpack the files of %s: %w", m.Target(), err)
			}
		}
		bind := runtimespec.Bind(dir, m.Target(), "ro")
		bind.Options = append(bind.Options, "nosuid", "nodev")
		made.List = append(made.List, bind)
	}
	return nil
}
