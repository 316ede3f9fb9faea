package fake

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/host/volumes/standby"
)

// directory has a number instead of files.
type directory struct {
	data  int64
	mark  *custody.Mark
	label custody.Label
	// saved is set for a snapshot that is a checkpoint, and restore for data that a snapshot has brought.
	saved   *saved
	restore v1.VolumeRestore
}

// errMounted stands for the time that a real node takes to stop the processes which no task accounts for.
var errMounted = errors.New("a process has it mounted")

// disk implements custody.Disk on the directories of a machine.
type disk struct {
	*disks
	v *host.Volume
}

// Scan implements custody.Disk.
func (s disk) Scan(id string) custody.Holding {
	h := s.scan(id)
	if d := s.volumes[id]; d != nil {
		h.Frozen = d.frozen
	}
	return h
}

func (s *disks) scan(id string) custody.Holding {
	scanDir := func(k custody.Kind) custody.Dir {
		d := s.dirs[custody.Place{Kind: k, ID: id}]
		found := custody.Dir{Path: id, Exists: d != nil, HasData: d != nil}
		if d != nil && d.mark != nil {
			found.HasMark, found.Mark, found.HasNoFiles = true, *d.mark, d.mark.Unfilled && d.data == 0
		}
		return found
	}
	h := custody.Holding{Own: scanDir(custody.Own), Copy: scanDir(custody.Copy), Empty: scanDir(custody.Empty), Kept: scanDir(custody.Kept)}
	if h.Copy.Exists {
		h.Label = s.dirs[custody.Place{Kind: custody.Copy, ID: id}].label
	}
	h.IsUnclaimed = s.claimed != nil && !s.claimed[id]
	return h
}

// List implements custody.Disk.
func (s disk) List() (l custody.Listing) {
	for at := range s.dirs {
		switch {
		case at.Kind == custody.Own:
			l.Own = append(l.Own, at.ID)
		case at.Kind == custody.Kept:
			l.Kept = append(l.Kept, at.ID)
		case at.Kind == custody.Snapshot && at.ID == s.v.ID():
			l.Snapshots = append(l.Snapshots, at.Name)
		}
	}
	slices.Sort(l.Own)
	slices.Sort(l.Kept)
	slices.Sort(l.Snapshots)
	return l
}

// Prepare implements custody.Disk.
func (s disk) Prepare(at, _ custody.Place) error {
	if s.dirs[at] == nil || at.Kind == custody.New {
		meta.SetEntry(&s.dirs, at, &directory{})
	}
	return nil
}

// Fill implements custody.Disk. The initial content is 0.
func (s disk) Fill(at, from custody.Place) error {
	if similar := s.dirs[from]; similar != nil {
		s.dirs[at].data = similar.data
	}
	return nil
}

// Verify implements custody.Disk.
func (s disk) Verify(at custody.Place) error {
	if d := s.dirs[at]; d == nil || d.label == (custody.Label{}) {
		return custody.ErrNoCopy
	}
	return nil
}

// WriteMark implements custody.Disk.
func (s disk) WriteMark(at custody.Place, m *custody.Mark) error {
	if s.dirs[at] == nil {
		return host.ErrNotFound
	}
	s.dirs[at].mark = m
	return nil
}

// WriteLabel implements custody.Disk.
func (s disk) WriteLabel(at custody.Place, l custody.Label) error {
	s.dirs[at].label = l
	return nil
}

// Rename implements custody.Disk. Mounts follow their directory.
func (s disk) Rename(from, to custody.Place) error {
	if from.Kind == custody.Snapshots {
		for _, at := range s.snapshotsOf(from.ID) {
			_ = s.Rename(at, custody.Place{Kind: at.Kind, ID: to.ID, Name: at.Name}) // one whose name is taken stays
		}
		return nil
	}
	d := s.dirs[from]
	if d == nil || s.dirs[to] != nil {
		return errors.New("cannot " + custody.Action{Verb: custody.Rename, From: from, At: to}.String())
	}
	delete(s.dirs, from)
	s.dirs[to], d.label, d.restore = d, custody.Label{}, v1.VolumeRestore{}
	isOfStep := d.mark != nil && d.mark.Step != 0 && d.mark.Step == s.v.Step.Turn
	isReplaced := isOfStep && to == custody.Place{Kind: custody.Own, ID: s.v.ID()}
	if isReplaced && s.machine.OnReplace != nil {
		s.machine.OnReplace(s.v.Step)
	}
	return nil
}

func (s disk) snapshotsOf(id string) (all []custody.Place) {
	for at := range s.dirs {
		if at.Kind == custody.Snapshot && at.ID == id {
			all = append(all, at)
		}
	}
	slices.SortFunc(all, func(a, b custody.Place) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Remove implements custody.Disk.
func (s disk) Remove(at custody.Place) error {
	delete(s.dirs, at)
	switch at.Kind { //nolint:exhaustive // the others are one directory
	case custody.Notes:
		d := s.volume(at.ID)
		d.terms, d.outdated = standby.Terms{}, false
	case custody.Snapshots:
		for _, one := range s.snapshotsOf(at.ID) {
			delete(s.dirs, one)
		}
	}
	return nil
}

// Freeze implements custody.Disk.
func (s disk) Freeze(turn int64) error {
	frozen := custody.Freeze{Turn: turn}
	if turn != 0 {
		frozen.Since = s.machine.Now()
	}
	s.volume(s.v.ID()).frozen = frozen
	return nil
}

// Stop implements custody.Disk.
func (s disk) Stop(at custody.Place) error {
	if s.mounted(at.ID) {
		return errMounted
	}
	return nil
}

// Outdate implements custody.Disk. What follows it takes no time here.
func (s disk) Outdate() error {
	p := s.volume(s.v.ID()).asPrimary()
	err := errors.Join(p.Accept(*s.v), p.BeginReplace(false))
	p.EndReplace(s.machine.uptime() + time.Nanosecond)
	return err
}

// Keep adds kept data, as the end of a volume or the upload of a backup does.
func (s *disks) Keep(id string, data int64) {
	name, uid := v1.ParseDataID(id)
	meta.SetEntry(&s.dirs, custody.Place{Kind: custody.Kept, ID: id}, &directory{data: data, mark: &custody.Mark{Volume: name, UID: uid}})
}

// VolumeData returns what the machine has of a volume.
func (s *disks) VolumeData(id string) (data int64, made bool) {
	if d := s.dirs[custody.Place{Kind: custody.Own, ID: id}]; d != nil {
		return d.data, true
	}
	return 0, false
}

// IsWritable reports whether the machine would give a task the data with an ID, if it were told to.
func (s *disks) IsWritable(id string) bool {
	_, made := s.VolumeData(id)
	return made && s.volume(id).frozen.Turn == 0
}

// SnapshotValues returns the content of the snapshots that steps have made of the data with an ID.
func (s *disks) SnapshotValues(id string) (all []int64) {
	for _, at := range (disk{disks: s}).snapshotsOf(id) {
		all = append(all, s.dirs[at].data)
	}
	return all
}

// KeptValues returns the content of all kept data.
func (s *disks) KeptValues() (all []int64) {
	for at, d := range s.dirs {
		if at.Kind == custody.Kept {
			all = append(all, d.data)
		}
	}
	slices.Sort(all)
	return all
}
