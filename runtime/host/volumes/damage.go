package volumes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/host/volumes/xfsimage"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// Data counts as damaged from the first sign until it is replaced or accepted, or the volume has left the node.
// Meanwhile it overwrites no other copy.

// damageLog knows which data is damaged.
type damageLog struct {
	*env
	states byVolume[damageState]
}

type damageRecord struct {
	// Sign is the first sign, or "" if the data is sound. It includes the time, and so identifies the incident.
	Sign  string    `json:"sign,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// Settled is a sign that the volume's status may still show, but that is not about the present data.
	Settled string `json:"settled,omitempty"`
}

// damageState is the record of a volume in memory, where it also lasts while the disk refuses writes.
type damageState struct {
	mu            sync.Mutex
	isLoaded      bool
	record, saved damageRecord
	health        fsReport // at the last look
}

func (d *damageState) lastHealth() fsReport {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.health
}

func (d *damageState) setHealth(r fsReport) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.health = r
}

func (f folders) readDamage(id string) (r damageRecord, err error) {
	err = osfile.ReadJSON(f.damageFile(id), &r)
	return r, osfile.IgnoreMissing(err)
}

func (f folders) writeDamage(id string, r damageRecord) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return errors.Join(makeDir(f.dir), durable.Write(f.damageFile(id), text))
}

// update changes the record of a volume, and returns it. If that is not on disk, the next call tries again.
func (l *damageLog) update(id string, change func(*damageRecord)) (_ damageRecord, isSaved bool) {
	d := l.states.get(id)
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isLoaded {
		stored, err := l.readDamage(id)
		d.isLoaded, d.saved, d.record = err == nil, stored, cmp.Or(d.record, stored)
	}
	change(&d.record)
	if d.record != d.saved && l.writeDamage(id, d.record) == nil {
		d.saved = d.record
	}
	return d.record, d.record == d.saved
}

func (l *damageLog) of(id string) damageRecord {
	r, _ := l.update(id, func(*damageRecord) {})
	return r
}

func (l *damageLog) isDamaged(id string) bool { return l.of(id).Sign != "" }

// note records a sign of damage, unless there is an earlier one.
func (l *damageLog) note(id, sign string) (isSaved bool) {
	isFirst := false
	_, isSaved = l.update(id, func(r *damageRecord) {
		isFirst = r.Sign == ""
		if isFirst {
			r.Since = time.Now().UTC().Truncate(time.Second)
			r.Sign = sign + " (noticed at " + r.Since.Format(time.RFC3339) + ")"
		}
	})
	if isFirst {
		l.warn(nameOf(id), "DataDamaged", "the disk may be failing: "+sign)
		l.notify()
	}
	return isSaved
}

// noteReadError records an error in reading a volume if it is a sign of damage.
func (l *damageLog) noteReadError(id string, err error) {
	if !isDamage(err) {
		return
	}
	// A disk that is unplugged or has shut down fails everything. That is another fault, and no worse than a power cut.
	if _, whole := os.ReadFile(filepath.Join(l.find(id), markFile)); !errors.Is(whole, unix.EIO) {
		l.note(id, fmt.Sprintf("%.300s", err))
	}
}

// look notes the signs that the kernel or a repair has left. After new errors it may walk the volume.
func (l *damageLog) look(id string) {
	l.noteRepairs()
	if l.isDamaged(id) {
		return
	}
	d, dir := l.states.get(id), l.path(id)
	before := d.lastHealth()
	now := readFSHealth(dir)
	// Plain storage has the whole machine on it. An error in /var/log must not end the copies of sound data.
	if now.IsWorseThan(before) && (l.storageOf(dir) != v1.StoragePlain || isAffected(dir)) {
		l.note(id, "its file system reports errors, which journalctl -k lists")
	}
	d.setHealth(cmp.Or(now, before))
}

// noteRepairs marks all volumes in a pool that was repaired, since nothing tells which of them have lost files.
func (l *damageLog) noteRepairs() {
	for _, root := range l.roots() {
		pool, ok := xfsimage.WithContent(root)
		if !ok || !osfile.Exists(pool.RepairNote()) {
			continue
		}
		allSaved := true
		for _, id := range idsIn(root) {
			sign := fmt.Sprintf("xfs_repair has run on its pool, and may have dropped files; "+
				"if it found nothing, warrenctl volume adopt %s %s goes on with the data", nameOf(id), id)
			allSaved = l.note(id, sign) && allSaved
		}
		if allSaved {
			_ = errors.Join(os.Remove(pool.RepairNote()), durable.SyncDir(pool.Dir)) // or the next look tries again
		}
	}
}

// reconcile returns the sign to report for a volume of this node.
func (l *damageLog) reconcile(v host.Volume) string {
	l.update(v.ID(), func(r *damageRecord) {
		// A file system that turns read-only at its first error has left the sign only in the status.
		if r.Sign == "" && v.Damage != "" && v.Damage != r.Settled {
			r.Sign, r.Since = v.Damage, v.DamagedSince
		}
	})
	if d := l.states.get(v.ID()); d.lastHealth() == (fsReport{}) { // Watch takes it from here
		d.setHealth(readFSHealth(l.path(v.ID())))
	}
	return l.of(v.ID()).Sign
}

// settle ends the damage of a volume whose data is no longer the damaged one, or was accepted.
func (l *damageLog) settle(id string) {
	reported := l.views.get(id).Damage
	l.states.get(id).setHealth(fsReport{}) // the errors so far are not about the next data
	l.update(id, func(r *damageRecord) { *r = damageRecord{Settled: cmp.Or(reported, r.Sign, r.Settled)} })
}

// warnOfAdopted passes on what was known of the kept data that a step has put in place. Adopting it accepts that.
func (l *damageLog) warnOfAdopted(v host.Volume) {
	if r, _ := l.readDamage(v.Step.Data); r.Sign != "" && v.Step.Data != v.ID() {
		l.warn(v.Name, "DataDamaged", fmt.Sprintf("the disk may have damaged its data, %s: %s", v.Step.Data, r.Sign))
		_ = os.Remove(l.damageFile(v.Step.Data)) // without its data, the record is not reported
	}
}

// accept gives each file of damaged data a new ctime. Copies and backups then read all anew, and take the differences
// for writes.
func (l *damageLog) accept(id string) error {
	if !l.isDamaged(id) {
		return nil
	}
	accessed := []unix.Timespec{{Nsec: unix.UTIME_NOW}, {Nsec: unix.UTIME_OMIT}}
	err := filepath.WalkDir(l.path(id), func(path string, _ fs.DirEntry, err error) error {
		err = cmp.Or(err, unix.UtimesNanoAt(unix.AT_FDCWD, path, accessed, unix.AT_SYMLINK_NOFOLLOW))
		if isDamage(err) {
			return fmt.Errorf("%s: %w; repair the file system first: warrenctl help troubleshooting", path, osfile.Cause(err))
		}
		return nil
	})
	return errors.Join(err, Sync(l.path(id)))
}

// refuse returns an error if the data of a volume must not become another node's.
func (l *damageLog) refuse(id string) error {
	if l.isDamaged(id) {
		return damagedError(id)
	}
	return nil
}

// undamaged returns a source for another node, which fails if the volume is damaged.
func (l *damageLog) undamaged(id string, source blocks.Source) blocks.Source {
	return func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		if err := l.refuse(id); err != nil {
			return blocks.Result{}, err
		}
		result, err := source(ctx, o)
		return result, cmp.Or(l.refuse(id), err)
	}
}

func damagedError(id string) error {
	return fmt.Errorf("the data may be damaged, and is not copied; see warrenctl why volume/%s", nameOf(id))
}

// DamagedSince returns when the data with an ID first showed damage, or the zero time.
func DamagedSince(dataDir, id string) time.Time {
	r, _ := foldersOf(dataDir).readDamage(id)
	return r.Since
}

// DamagedData is the data of a volume, or kept data, with the first sign of its damage.
type DamagedData struct {
	ID, Sign string
	IsKept   bool
}

// Damaged returns the damaged data on the node with this data directory.
func Damaged(dataDir string) (all []DamagedData) {
	f := foldersOf(dataDir)
	for _, id := range f.prefixed(damagePrefix) {
		r, _ := f.readDamage(id)
		isKept := osfile.Exists(f.find(keptDir, id))
		if r.Sign != "" && (isKept || mayExist(f.find(id))) {
			all = append(all, DamagedData{id, r.Sign, isKept})
		}
	}
	return all
}
