package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/mirror"
)

// A step replaces the directory of a volume by two renames: the present one becomes a snapshot, and another takes its place. In between
// the data is missing, so no task starts. The mark of the new directory has the turn of the step, which tells after a power cut
// whether there is anything left to do.

// stepState is the last step of a volume that this process has begun.
type stepState struct {
	running bool
	result  v1.VolumeStepResult
}

// startStep carries out a step in the background, once. It returns its result, which is zero until then.
func (k *Store) startStep(v host.Volume, x *volume) v1.VolumeStepResult {
	if v.Step.Action == v1.ActionHold {
		return v1.VolumeStepResult{Turn: v.Step.Turn}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if x.step.result.Turn == v.Step.Turn {
		return x.step.result
	}
	x.copy.stop()
	if !x.step.running && k.snapshots != nil {
		x.step.running = true
		go func() {
			result := v1.VolumeStepResult{Turn: v.Step.Turn, Data: v.Step.Data}
			var err error
			if result.Snapshot, err = k.snapshots.replace(v, x); err != nil {
				result.Error = err.Error()
			} else {
				k.settleDamage(v.ID())
				k.warnOfAdoptedDamage(v)
			}
			k.mu.Lock()
			x.step, x.usage = stepState{result: result}, usage{}
			k.mu.Unlock()
			k.Notify()
		}()
	}
	return v1.VolumeStepResult{}
}

// replace puts other data in the place of a volume's, and returns the snapshot that has the previous data. It may be repeated.
func (s *Snapshots) replace(v host.Volume, x *volume) (snapshot string, err error) {
	k, id := s.store, v.ID()
	defer s.waitForLock(id)()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.cancelReads()
	if err := k.installCopy(id); err != nil {
		return "", err
	}
	if err := k.settleCopies(v, x); err != nil {
		return "", err
	}
	k.keptMu.Lock()
	defer k.keptMu.Unlock()
	top := k.find(id)
	old := readMark(top)
	if old.Step == v.Step.Turn {
		return old.Replaced, nil
	} else if old.Step > v.Step.Turn { // this node has an old view of the cluster, or the data is from another cluster
		return "", fmt.Errorf("a later step has put the data in place; if it comes from another cluster, remove step from %s", filepath.Join(top, markFile))
	}
	if v.Step.Data == id && !mayExist(k.find(keptDir, id)) {
		return "", k.reclaim(v, top)
	}
	if _, err := os.Lstat(top); err == nil && v.Step.Action == v1.ActionAdopt {
		return "", fmt.Errorf("volume %s has received its own data in the meantime", v.Name)
	}
	from, err := s.incomingData(v)
	if err != nil {
		return "", err
	}
	mark := markContent{Volume: v.Name, UID: v.UID, Made: time.Now().UTC().Truncate(time.Second), Step: v.Step.Turn,
		Turn: max(old.Turn, v.Standby.Failover), Adopted: v.Adopt, Unfilled: v.Step.Action == v1.ActionEmpty || readMark(from).Unfilled, Ancestors: ancestorsOf(from, v)}
	mark.Records = readMark(from).Records
	hasData, err := s.release(top)
	if err != nil {
		return "", err
	}
	if was := readMark(from); hasData {
		mark.Replaced = s.freeName(id, "before-"+map[bool]string{true: "reset", false: "restore"}[v.Step.Action == v1.ActionEmpty])
	} else if was.Step == v.Step.Turn { // it was interrupted between the renames
		mark.Replaced = was.Replaced
	}
	if err := k.outdateForStep(v); err != nil {
		return "", err
	}
	defer k.endReplace(id)
	if err := writeMark(from, mark); err != nil {
		return "", err
	}
	if err := s.putAside(id, top, mark.Replaced, hasData); err != nil {
		return "", err
	}
	s.takeSnapshots(v.Step.Data, id)
	return mark.Replaced, k.rename(from, id)
}

// reclaim takes over stray data that is the volume's own: a recovered cluster did not know that it had come to this node.
// It is also how a user accepts damaged data.
func (k *Store) reclaim(v host.Volume, top string) error {
	if err := k.check(top); err != nil {
		return err
	}
	if k.isDamaged(v.ID()) {
		if err := k.acceptDamage(v.ID()); err != nil {
			return err
		}
	}
	if err := k.outdateForStep(v); err != nil {
		return err
	}
	defer k.endReplace(v.ID())
	mark := readMark(top)
	mark.Step, mark.Replaced, mark.Turn = v.Step.Turn, "", v.Turn // the cluster has forgotten the later turns
	return writeMark(top, mark)
}

// incomingData returns the directory that is to take the place of a volume's.
func (s *Snapshots) incomingData(v host.Volume) (string, error) {
	k := s.store
	if v.Step.Action == v1.ActionEmpty {
		from := k.find(emptyPrefix + v.ID())
		if !osfile.Exists(from) {
			v.Used = 0
			from = filepath.Join(k.rootFor(v), emptyPrefix+v.ID())
		}
		if err := errors.Join(makeDir(k.dir), os.MkdirAll(filepath.Join(from, contentDir), 0o755)); err != nil {
			return "", err
		}
		return from, k.assignProject(filepath.Join(from, contentDir))
	}
	from, form := k.findKept(v.Step.Data)
	if from == "" || form == v1.KeptSnapshots {
		return "", fmt.Errorf("there is no kept data %s; available: %s", v.Step.Data, orNone(k.ids(keptDir)))
	}
	if err := k.check(from); err != nil {
		return "", err
	}
	if form == v1.KeptStray { // a task that a recovery has left may still write there
		if err := s.tasks.Stop(context.Background(), filepath.Join(from, contentDir)); err != nil {
			return "", err
		}
	}
	if form == "" && v.Step.Action == v1.ActionReplace {
		from = k.poolReplacement(v, from)
	}
	return from, k.assignProject(filepath.Join(from, contentDir))
}

// poolReplacement moves kept data into the pool if it is to replace data that is or belongs there, and returns its
// directory. A restore has usually put it there already.
func (k *Store) poolReplacement(v host.Volume, from string) string {
	top, entry := k.find(v.ID()), filepath.Join(keptDir, v.Step.Data)
	belongsInPool := v.Pooled && !k.PoolOff && (k.inPool(top) || !mayExist(top))
	if !belongsInPool || k.storageOf(from) != v1.StoragePlain || readMark(from).OwnDisk {
		return from
	}
	err := k.usePool()
	if err == nil {
		err = k.relocate(context.Background(), entry)
	}
	if err != nil {
		k.warnPlain(v, err)
	}
	return k.find(entry)
}

// release stops the processes that still have the data in a volume's directory mounted, and reports whether there is any data.
func (s *Snapshots) release(top string) (hasData bool, err error) {
	data := filepath.Join(top, contentDir)
	if _, err := os.Stat(data); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if own, err := onOtherDisk(filepath.Dir(top), data); err != nil || own {
		return false, errors.Join(err, fmt.Errorf("%w: %s is a separate disk, which cannot be renamed; unmount it first", host.ErrNotPossible, data))
	}
	return true, s.tasks.Stop(context.Background(), data)
}

// putAside makes the directory of a volume a snapshot. One without data is kept under a hidden name: it may hold files of its owner.
func (s *Snapshots) putAside(id, top, name string, hasData bool) error {
	if !hasData {
		if os.Remove(filepath.Join(top, markFile)) == nil {
			_ = os.Remove(top) // if it is not empty, it is renamed
		}
		err := durable.Rename(top, s.store.beside(top, ".damaged-"+id+"-"+strconv.FormatInt(time.Now().UnixNano(), 10)))
		return osfile.IgnoreMissing(err)
	}
	data := filepath.Join(top, contentDir)
	record := snapshotRecord{Snapshot: host.Snapshot{Name: name, Made: time.Now().UTC().Truncate(time.Second), Size: DiskUsage(data)}}
	if err := errors.Join(makeDir(filepath.Dir(s.folder(id))), makeDir(s.folder(id)), clearLimit(data)); err != nil {
		return err
	}
	return s.publish(top, filepath.Join(s.folder(id), name), record)
}

// takeSnapshots gives a volume the snapshots of the data that it takes over. Those whose names it has already get the ID in front.
func (s *Snapshots) takeSnapshots(from, id string) {
	if from == "" || from == id {
		return
	}
	all, err := s.List(from)
	for _, one := range all {
		name := one.Name
		if osfile.Exists(s.path(id, name)) {
			name = from + "-" + name
		}
		err = errors.Join(err, s.store.rename(s.path(from, one.Name), snapshotsDir, id, name))
	}
	if err != nil {
		s.store.log.Error(err, "some snapshots of adopted data stay under its old name", "data", from)
	}
	for _, dir := range s.store.each(snapshotsDir, from) {
		_ = os.Remove(dir) // only if it is empty
	}
}

// freeName returns a name for a new snapshot: a prefix and the time, and a number if several are made in one second.
func (s *Snapshots) freeName(id, prefix string) string {
	base := prefix + "-" + time.Now().UTC().Format(timeLayout)
	for n, name := 2, base; ; n, name = n+1, base+"-"+strconv.Itoa(n) {
		if _, err := os.Lstat(s.path(id, name)); err != nil {
			return name
		}
	}
}

// fillReset gives a volume that was reset its first content, as a new one gets it. It leaves data alone that has come meanwhile.
func (k *Store) fillReset(v host.Volume, fill func(string) error) error {
	top := k.find(v.ID())
	tmp := k.beside(top, newPrefix+v.ID())
	mark := readMark(top)
	if !mark.Unfilled {
		return nil
	}
	if entries, err := os.ReadDir(k.path(v.ID())); err != nil {
		return err
	} else if len(entries) == 0 {
		if err := errors.Join(os.RemoveAll(tmp), os.Mkdir(tmp, 0o755), k.assignProject(tmp)); err != nil {
			return err
		}
		if err := fill(tmp); err != nil {
			return errors.Join(err, os.RemoveAll(tmp))
		}
		if err := mirror.Sync(tmp); err != nil {
			return err
		}
		if err := replaceEmptyDir(tmp, k.path(v.ID())); err != nil {
			return err
		}
		k.Notify() // the size limit has to be set again
	}
	mark.Unfilled = false
	return writeMark(top, mark)
}
