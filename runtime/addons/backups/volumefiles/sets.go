package volumefiles

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/volumebackup"
)

// A set is the backups of volumes that belong together, which are made from snapshots of one pause.

// setKey identifies the sets of one schedule.
type setKey struct {
	v1.VolumeBackup
	volumes, passphrase string
}

// unfinishedSet is what the next attempt needs to continue a set.
type unfinishedSet struct {
	snapshot host.Snapshot
	// By the IDs of the volumes:
	blocks map[string]*encryption.Blocks
	files  map[string]string
}

// backUpSet is backUp for several volumes. Older backups are removed when all of this set are complete and verified.
func (p *Scheduler) backUpSet(ctx context.Context, j host.BackupJob, passphrase string) (host.BackupState, error) {
	scheduled := append([]string{j.Data}, j.Alike...)
	// Those with the schedule come first, so that its retention finds a set that was never finished.
	ids := slices.Concat(scheduled, slices.DeleteFunc(slices.Clone(j.With), func(id string) bool { return slices.Contains(scheduled, id) }))
	if j.Node == "" || j.Node == p.Node {
		root, _, err := p.openMounted(j.Directory)
		if err != nil {
			return host.BackupState{Unavailable: true}, err
		}
		defer root.Close()
	}
	key := setKey{j.VolumeBackup, strings.Join(slices.Sorted(slices.Values(ids)), " "), passphrase}
	set := p.sets[key]
	if set == nil || time.Since(set.snapshot.Made).Abs() > resumeWithin {
		var err error
		if set, err = p.beginSet(ctx, ids); err != nil {
			return host.BackupState{}, fmt.Errorf("backup of %s: %w", key.volumes, err)
		}
		p.sets[key] = set
	}
	if slices.ContainsFunc(ids, func(id string) bool { return !volumes.DamagedSince(p.DataDir, id).IsZero() }) {
		j.Keep = keepUndamaged
	}
	for _, id := range ids {
		to := Destination{Directory: j.Directory, Node: j.Node, IsScheduledSet: true}
		if slices.Contains(scheduled, id) {
			to.Keep = j.Keep
		}
		if err := p.backUpMember(ctx, set, id, to, passphrase); err != nil {
			if errors.Is(err, host.ErrNoFile) { // somebody has removed the snapshot
				delete(p.sets, key)
			}
			return host.BackupState{}, err
		}
	}
	delete(p.sets, key)
	for _, id := range ids {
		if err := p.removeSnapshot(ctx, id, set.snapshot.Name); err != nil { // the backup is complete; a later one tries again
			p.Log.Error(err, "cannot remove the snapshot used for a backup", "volume", id)
		}
	}
	return host.BackupState{Time: set.snapshot.Made, File: set.files[j.Data], Others: set.files}, nil
}

func (s *Store) beginSet(ctx context.Context, ids []string) (*unfinishedSet, error) {
	sets, canMake := s.Snapshots.(host.SnapshotSets)
	if !canMake {
		return nil, fmt.Errorf("%w: this node makes no snapshots of several volumes", host.ErrNotPossible)
	}
	for _, id := range ids {
		if err := s.removeStaleSnapshots(ctx, id); err != nil {
			return nil, err
		}
	}
	made, err := sets.SnapshotTogether(ctx, ids, volumebackup.SnapshotName(time.Now()), nil)
	if errors.Is(err, host.ErrNoSpace) {
		return nil, fmt.Errorf("%w; a BackupTarget needs no snapshots: warrenctl help backup", err)
	}
	if err != nil {
		return nil, err
	}
	return &unfinishedSet{snapshot: made[0], blocks: map[string]*encryption.Blocks{}, files: map[string]string{}}, nil
}

func (s *Store) backUpMember(ctx context.Context, set *unfinishedSet, id string, to Destination, passphrase string) (err error) {
	if set.files[id] != "" {
		return nil
	}
	if set.blocks[id] == nil {
		if set.blocks[id], err = encryption.NewBlocks(passphrase); err != nil {
			return err
		}
	}
	return s.withSource(ctx, id, set.snapshot.Name, set.blocks[id], func(ctx context.Context, src source) error {
		file, err := s.Create(ctx, src, to, func(int64) error { return nil })
		if err == nil {
			set.files[id] = file
		}
		return err
	})
}

// setMark is a hidden file beside each scheduled backup of a set, since the node that stores it may have no key.
type setMark struct {
	Set string `json:"set"`
	// Keep is the retention of the volume, or 0 if it has no schedule, and its backup goes with those of the others.
	Keep int `json:"keep,omitempty"`
}

const setSuffix = ".set"

func setMarkName(backup string) string { return "." + backup + setSuffix }

// markSet records the set of the backup that is about to get a name.
func markSet(root *os.Root, name string, p host.PutBackupRequest) error {
	if p.Set == "" {
		return osfile.IgnoreMissing(root.Remove(setMarkName(name))) // of a backup that a user has deleted
	}
	f, err := root.OpenFile(setMarkName(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(setMark{p.Set, p.Keep}), f.Sync(), f.Close())
}

func readSetMark(root *os.Root, backup string) (m setMark) {
	text, _ := root.ReadFile(setMarkName(backup))
	_ = json.Unmarshal(text, &m) // without a mark, it is in no set
	return m
}

// membersOfSet returns the marks of the backups in a set, by the names of these.
func membersOfSet(root *os.Root, set string) (map[string]setMark, error) {
	entries, err := fs.ReadDir(root.FS(), ".")
	members := map[string]setMark{}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), volumebackup.Suffix) {
			continue
		}
		if m := readSetMark(root, e.Name()); m.Set == set {
			members[e.Name()] = m
		}
	}
	return members, err
}

// pruneSet prunes the backups of all volumes in the set of a new backup, once that set is whole.
func (s *Store) pruneSet(root *os.Root, p host.PutBackupRequest) (err error) {
	members, err := membersOfSet(root, p.Set)
	var newest []host.PutBackupRequest
	for _, id := range append([]string{p.Data}, p.With...) {
		before := len(newest)
		for name, m := range members {
			if _, isOwn := volumebackup.ParseFileName(name, s.Cluster, id); isOwn {
				newest = append(newest, host.PutBackupRequest{Data: id, File: name, Keep: m.Keep})
			}
		}
		if len(newest) == before {
			return err
		}
	}
	for _, one := range newest {
		if one.Keep != 0 {
			err = errors.Join(err, s.prune(root, one))
		}
	}
	return err
}

// removeWithCompanions removes a scheduled backup, and those in its set whose volumes have no schedule.
func removeWithCompanions(root *os.Root, backup string) error {
	var names []string
	if set := readSetMark(root, backup).Set; set != "" {
		members, err := membersOfSet(root, set)
		if err != nil {
			return err
		}
		for name, m := range members {
			if m.Keep == 0 {
				names = append(names, name, setMarkName(name))
			}
		}
	}
	for _, name := range append(names, backup, setMarkName(backup)) {
		if err := osfile.IgnoreMissing(root.Remove(name)); err != nil {
			return err
		}
	}
	return nil
}
