package volumes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/mirror"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// disk implements custody.Disk. Quotas and the pool are its own business.
type disk struct {
	*custodian
	ctx  context.Context
	v    host.Volume
	fill func(dir string) error // the initial content

	hasOutdated bool
}

// Scan implements custody.Disk.
func (d *disk) Scan(id string) custody.Holding {
	h := d.scan(id)
	if d.keeper.hides(id) {
		h.Hidden = errors.New(d.keeper.state().Fault)
		if h.Own.Unreadable != nil {
			h.Own.Unreadable = h.Hidden
		}
	}
	if id == d.v.ID() {
		h.Frozen = d.freezeOf(id)
	}
	return h
}

// List implements custody.Disk.
func (d *disk) List() custody.Listing {
	l := d.listing()
	paths, _ := d.snapshotPaths(d.v.ID()) // a rename refuses a name that is taken
	for _, path := range paths {
		l.Snapshots = append(l.Snapshots, filepath.Base(path))
	}
	return l
}

// Prepare implements custody.Disk.
func (d *disk) Prepare(at, beside custody.Place) error {
	switch {
	case at.Kind == custody.New:
		if err := d.removeAll(entryOf(at)); err != nil {
			return err
		}
		return d.makeData(at, d.v, 0o755)
	case at.Kind == custody.Empty:
		empty := d.v
		empty.Used = 0
		return d.makeData(at, empty, 0o755)
	case at.Kind == custody.Copy:
		return d.prepareCopy(at, beside)
	case at.Kind == custody.Own && at.ID == d.v.ID():
		return d.damage.accept(at.ID)
	case at.Kind == custody.Kept && d.v.Step.Action == v1.ActionReplace:
		d.keeper.takeReplacement(d.v) // a restore has usually put it there already
	}
	return d.assignProject(filepath.Join(d.dirOf(at), contentDir))
}

// makeData creates the directory at a place, unless it exists.
func (d *disk) makeData(at custody.Place, v host.Volume, mode os.FileMode) error {
	if err := makeDir(d.dir); err != nil {
		return err
	}
	top := d.dirOf(at)
	if !osfile.Exists(top) && (at.Kind != custody.Copy || !mayExist(top)) { // a broken pool may have a copy that counts
		top = filepath.Join(d.keeper.rootFor(v), entryOf(at))
	}
	if err := os.MkdirAll(filepath.Join(top, contentDir), mode); err != nil {
		return err
	}
	return d.assignProject(filepath.Join(top, contentDir))
}

func (d *disk) prepareCopy(at, beside custody.Place) error {
	if kept := d.dirOf(beside); beside.Kind != "" && d.inPool(kept) && !mayExist(d.dirOf(at)) { // there the two share their blocks
		if err := makeDir(d.beside(kept, entryOf(at))); err != nil {
			return err
		}
	}
	if err := d.makeData(at, d.v, 0o700); err != nil {
		return err
	}
	top := d.dirOf(at)
	// The limit applies when the data has arrived. A killed process may have removed the mark without a sync.
	return errors.Join(clearLimit(filepath.Join(top, contentDir)), durable.SyncDir(top))
}

// Fill implements custody.Disk.
func (d *disk) Fill(at, from custody.Place) error {
	data := filepath.Join(d.dirOf(at), contentDir)
	if from.Kind != "" {
		if damage, _ := d.readDamage(from.ID); damage.Sign == "" { // or the copy would share the bad sectors
			d.seedCopy(d.ctx, filepath.Join(d.dirOf(from), contentDir), data)
		}
		return nil
	}
	if at.Kind == custody.New {
		return d.fillDir(data)
	}
	tmp := d.beside(data, newPrefix+at.ID)
	if err := errors.Join(os.RemoveAll(tmp), os.Mkdir(tmp, 0o755), d.assignProject(tmp)); err != nil {
		return err
	}
	if err := d.fillDir(tmp); err != nil {
		return errors.Join(err, os.RemoveAll(tmp))
	}
	if err := unix.Rename(tmp, data); err != nil { // os.Rename refuses to replace an empty directory
		return fmt.Errorf("rename %s to %s: %w", tmp, data, err)
	}
	d.notify() // the size limit has to be set again
	return durable.SyncDir(filepath.Dir(data))
}

func (d *disk) fillDir(dir string) error {
	if err := d.fill(dir); err != nil {
		return err
	}
	return mirror.Sync(dir)
}

// Verify implements custody.Disk.
func (d *disk) Verify(at custody.Place) error {
	state, err := d.replica(at.ID).Recover(d.ctx)
	if err == nil && !state.Whole {
		return custody.ErrNoCopy
	}
	return err
}

// WriteMark implements custody.Disk.
func (d *disk) WriteMark(at custody.Place, m *custody.Mark) error {
	top := d.dirOf(at)
	if m == nil {
		return errors.Join(osfile.Remove(filepath.Join(top, markFile)), durable.SyncDir(top))
	}
	if err := writeMark(top, *m); err != nil || at.Kind == custody.Own {
		return err
	}
	return durable.SyncDir(filepath.Dir(top)) // the directory itself may be new
}

// WriteLabel implements custody.Disk.
func (d *disk) WriteLabel(at custody.Place, l custody.Label) error {
	if !l.Whole {
		return d.replica(at.ID).Forget()
	}
	return d.replica(at.ID).Adopt(context.WithoutCancel(d.ctx), labelText(l, 0))
}

// Rename implements custody.Disk.
func (d *disk) Rename(from, to custody.Place) error {
	if from.Kind == custody.Snapshots {
		return d.takeSnapshots(from.ID, to.ID)
	}
	top := d.dirOf(from)
	if from.Kind == custody.Own && to.Kind != custody.Own {
		d.letGo(top)
	}
	switch to.Kind { //nolint:exhaustive // the others are plain renames
	case custody.Snapshot:
		return d.snapshots.Load().keep(to.ID, to.Name, top)
	case custody.Remains:
		return d.hideRemains(to.ID, top)
	case custody.Copy:
		if err := os.RemoveAll(filepath.Join(top, notesDir)); err != nil { // a power cut has left them, as below
			return err
		}
	}
	isSetAside := to.Kind == custody.Kept && to.ID != from.ID
	if isSetAside {
		d.passOnDamage(from, to)
	}
	err := d.rename(top, entryOf(to))
	isInstalledByOther := errors.Is(err, os.ErrExist) || errors.Is(err, os.ErrNotExist) // a run for Inspect needs no lock
	if from.Kind == custody.Copy && isInstalledByOther && !osfile.Exists(top) {
		return nil
	}
	if err != nil {
		return err
	}
	if isSetAside {
		d.notify()
	}
	// Without them a copy does not count as whole, so they go last.
	return os.RemoveAll(filepath.Join(d.dirOf(to), notesDir))
}

// letGo ends what only the data of a volume has.
func (d *disk) letGo(top string) {
	d.cancelReads(d.v.ID())
	if err := clearLimit(filepath.Join(top, contentDir)); err != nil {
		d.log.Error(err, "cannot remove the quota of data that is no longer a volume's", "volume", d.v.Name)
	}
}

// passOnDamage has to come before the rename, since the record of a volume is settled as soon as its data is gone.
func (d *disk) passOnDamage(from, to custody.Place) {
	if damage := d.damage.of(from.ID); damage.Sign != "" && from.Kind == custody.Own {
		_ = d.writeDamage(to.ID, damage) // it only reminds of the disk
	}
}

// hideRemains removes a directory without data, or gives it a hidden name if it has other files.
func (d *disk) hideRemains(id, top string) error {
	if os.Remove(filepath.Join(top, markFile)) == nil {
		_ = os.Remove(top) // only if it is empty
	}
	hidden := d.beside(top, remainsPrefix+id+"-"+strconv.FormatInt(time.Now().UnixNano(), 10))
	return osfile.IgnoreMissing(durable.Rename(top, hidden))
}

// Remove implements custody.Disk.
func (d *disk) Remove(at custody.Place) error {
	switch at.Kind { //nolint:exhaustive // the others have data that counts
	case custody.New, custody.Empty:
		return d.removeAll(entryOf(at))
	case custody.Snapshots:
		return d.removeSnapshots(at.ID)
	case custody.Notes:
		return errors.Join(osfile.Remove(d.termsFile(at.ID)), osfile.Remove(d.outdatedFile(at.ID)), osfile.Remove(d.damageFile(at.ID)))
	}
	top, gone := d.dirOf(at), removedPrefix+entryOf(at)
	if err := d.removeAll(gone); err != nil || !mayExist(top) {
		return err
	}
	d.letGo(top)
	if err := d.rename(top, gone); err != nil {
		return err
	}
	return d.removeAll(gone)
}

// Freeze implements custody.Disk.
func (d *disk) Freeze(turn int64) (err error) {
	x, at := d.volumes.get(d.v.ID()), d.frozenFile(d.v.ID())
	frozen := custody.Freeze{Turn: turn}
	if turn == 0 {
		err = errors.Join(osfile.Remove(at), durable.SyncDir(d.dir))
		x.outgoing.Store(nil)
	} else if err = makeDir(d.dir); err == nil { // there may be no data yet
		frozen.Since, err = time.Now(), durable.Write(at, []byte(strconv.FormatInt(turn, 10)+"\n"))
	}
	if err == nil {
		x.frozen.Store(&frozen)
	}
	return err
}

// Stop implements custody.Disk.
func (d *disk) Stop(at custody.Place) error {
	d.cancelReads(d.v.ID())
	snapshots, data := d.snapshots.Load(), filepath.Join(d.dirOf(at), contentDir)
	if snapshots == nil || !mayExist(data) {
		return nil
	}
	return snapshots.tasks.Stop(d.ctx, data)
}

// Outdate implements custody.Disk.
func (d *disk) Outdate() error {
	err := d.primaries.outdateForStep(d.v)
	d.hasOutdated = err == nil
	return err
}
