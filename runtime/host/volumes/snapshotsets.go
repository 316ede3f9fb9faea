package volumes

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store/durable"
)

// A set is the snapshots of several volumes that are of one moment. Their records have the same Set.

// membersOf returns the description of a new snapshot for each volume of a set.
func membersOf(ids []string, as host.Snapshot) (members []host.Snapshot) {
	if len(ids) > 1 {
		as.Set = rand.Text()
	}
	for _, id := range ids {
		as.With = nil
		for _, other := range ids {
			if other != id {
				as.With = append(as.With, other)
			}
		}
		members = append(members, as)
	}
	return members
}

func namesOf(ids []string) string {
	var names []string
	for _, id := range ids {
		names = append(names, nameOf(id))
	}
	return strings.Join(names, ", ")
}

// lockAll is lock for several volumes. It goes by their IDs, so that two callers cannot deadlock.
func (s *Snapshots) lockAll(ctx context.Context, ids []string) (end func(), err error) {
	var ends []func()
	end = func() {
		for _, one := range ends {
			one()
		}
	}
	for _, id := range slices.Sorted(slices.Values(ids)) {
		one, err := s.lock(ctx, id)
		if err != nil {
			end()
			return nil, err
		}
		ends = append(ends, one)
	}
	return end, nil
}

// memberOf returns the name of a volume's snapshot in a set, or "". An adoption may have renamed it.
func (s *Snapshots) memberOf(id, set string) string {
	all, _ := s.ListAll(id) // one that is damaged is of no use
	if i := slices.IndexFunc(all, func(one host.Snapshot) bool { return one.Set == set }); i >= 0 && set != "" {
		return all[i].Name
	}
	return ""
}

// locateSet returns the directory of the first volume's snapshot with a name, and those of the others in its set.
func (s *Snapshots) locateSet(ctx context.Context, ids []string, name string) ([]string, error) {
	first, err := s.locate(ids[0], name)
	if err != nil {
		return nil, err
	}
	record, _ := readRecord(first) // without it, the snapshot is in no set
	dirs := []string{first}
	for _, id := range ids[1:] {
		member := s.memberOf(id, record.Set)
		if member == "" {
			return nil, fmt.Errorf("%w: volume %s belongs with %s, but has no snapshot of the same moment as %[3]s@%s; "+
				"choose another snapshot, or restore this one by itself with --alone", host.ErrNotPossible, nameOf(id), nameOf(ids[0]), name)
		}
		dir, err := s.locate(id, member)
		if err != nil {
			return nil, err
		}
		dirs = append(dirs, dir)
	}
	if len(record.With) >= len(ids) && !host.IsAlone(ctx) { // not by their IDs, which an adoption changes
		return nil, fmt.Errorf("%w: %s@%s was made together with the snapshots of %s, which do not all belong with it any more; "+
			"choose another snapshot, or restore each volume by itself with --alone", host.ErrNotPossible, nameOf(ids[0]), name, namesOf(record.With))
	}
	return dirs, nil
}

// RemoveTogether removes a snapshot of the first volume, and those of the others in its set. That goes last, so an
// interrupted call can be repeated.
func (s *Snapshots) RemoveTogether(ctx context.Context, ids []string, name string) error {
	first, err := s.locate(ids[0], name)
	if err != nil {
		return err
	}
	record, _ := readRecord(first) // without it, the snapshot is in no set
	for _, id := range ids[1:] {
		if member := s.memberOf(id, record.Set); member != "" {
			if err := s.RemoveContext(ctx, id, member); err != nil && !errors.Is(err, host.ErrNotFound) {
				return err
			}
		}
	}
	return s.RemoveContext(ctx, ids[0], name)
}

// unnamedMember is the directory of a snapshot in a set that has yet to get its name.
type unnamedMember struct {
	id, path string
	record   snapshotRecord
}

// finishSets completes the sets that a crash has interrupted after their first member: the names of new snapshots, and
// the exchanges of a restore. It runs before any task starts, and returns the errors by the IDs of volumes.
func (s *Snapshots) finishSets() (failures map[string]error) {
	isCommitted := map[string]bool{}
	var pending []unnamedMember
	for _, id := range s.ids(snapshotsDir) {
		paths, _ := s.snapshotPaths(id) // recoverInterrupted reports that
		for _, path := range paths {
			record, err := readRecord(path)
			switch name := filepath.Base(path); {
			case err != nil || len(record.With) == 0:
			case !strings.HasPrefix(name, "."), strings.HasPrefix(name, swapPrefix) && isExchanged(path, record):
				isCommitted[record.Set] = true
			case name == newPrefix+record.Name, name == swapPrefix+record.Name:
				pending = append(pending, unnamedMember{id, path, record})
			}
		}
	}
	failures = map[string]error{}
	for _, m := range pending {
		if isCommitted[m.record.Set] {
			failures[m.id] = errors.Join(failures[m.id], s.finishMember(m))
		}
	}
	return failures
}

func (s *Snapshots) finishMember(m unnamedMember) error {
	if strings.HasPrefix(filepath.Base(m.path), newPrefix) {
		return durable.Rename(m.path, filepath.Join(filepath.Dir(m.path), m.record.Name))
	}
	data := s.path(m.id)
	if !hasInode(data, m.record.Inode) { // something else has replaced it since
		return os.RemoveAll(m.path)
	}
	if err := exchangeData(m.path, data); err != nil {
		return err
	}
	return errors.Join(syncExchange(m.path, data), clearLimit(filepath.Join(m.path, contentDir)))
}

// isExchanged reports whether the directory of a restore has the former data of its volume.
func isExchanged(path string, record snapshotRecord) bool {
	return hasInode(filepath.Join(path, contentDir), record.Inode)
}

func hasInode(path string, inode uint64) bool { return inode != 0 && inodeOf(path) == inode }
