package eviction

import (
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/machine/shortage"
	"warren.io/warren/runtime/host/volumes"
)

// Dir is a place on the machine where a container can write.
type Dir struct {
	Path   string
	Reuse  string // tells apart the attempts that have a pooled root file system one after the other
	IsRoot bool   // it has the container's own files
	Lasts  bool   // it is a volume or a host path

	disk   string // the directory by which its disk is known: the data directory, or else the mount point
	device uint64
}

// findStorage records which directories of a container are on disks of the machine. It may hang with a file server.
func (s *Supervisor) findStorage(t *tenant, dirs func() []Dir) {
	dataDir := s.cfg.Paths.Data
	data, _ := gauge.DiskOf(dataDir)
	var found []Dir
	for _, dir := range dirs() {
		disk, err := gauge.DiskOf(dir.Path)
		dir.disk, dir.device = disk.Top, disk.Device
		if disk.Device == data.Device {
			dir.disk = dataDir
		}
		if err == nil && (disk.IsLocal && !disk.IsReadOnly || dir.disk == dataDir) {
			found = append(found, dir)
		}
	}
	s.updateTenancy(t, func(x *tenancy) { x.storage = found })
}

// diskWatch follows the space and the inodes of one file system.
type diskWatch struct {
	space, inodes shortage.Tracker
	census        gauge.Census
	hostPaths     map[string]hostPathUse
	pool          uint64 // the device of the automatic pool if its image is on this file system, or 0
}

// watchStorage watches the disk of the data directory, and those that tasks write to or wait for.
func (s *Supervisor) watchStorage() {
	p := &s.storage
	writes := gauge.OpenWriteAlarm(s.ctx, p.alarm)
	watches := map[string]*diskWatch{}
	for pause := time.Duration(0); p.wait(s.ctx.Done(), pause); {
		disks := s.disksInUse()
		for dir := range watches {
			if !slices.Contains(disks, dir) {
				delete(watches, dir)
				s.forget(sharedResource{v1.SharedDisk, dir})
				s.forget(sharedResource{v1.SharedInodes, dir})
			}
		}
		pause = shortage.Interval
		for _, dir := range disks {
			if watches[dir] == nil {
				watches[dir] = &diskWatch{space: shortage.Tracker{Resource: v1.SharedDisk, Path: dir},
					inodes: shortage.Tracker{Resource: v1.SharedInodes, Path: dir}}
			}
			d := watches[dir]
			s.lookAtDisk(d)
			pause = min(pause, d.pause(p.isAlert()))
			if canFillUnseen := d.pause(true) < shortage.Interval; canFillUnseen && !p.isAlert() {
				writes.Arm(dir)
			}
		}
	}
}

func (d *diskWatch) pause(alert bool) time.Duration {
	return min(d.space.Pause(alert), d.inodes.Pause(alert))
}

func (s *Supervisor) disksInUse() []string {
	disks := []string{s.cfg.Paths.Data}
	add := func(dir string) {
		if dir != "" && !slices.Contains(disks, dir) {
			disks = append(disks, dir)
		}
	}
	s.each(func(t *lifecycle.ListedTask, c *container) {
		for _, dir := range c.tenancy.storage {
			add(dir.disk)
		}
		if e := c.openEviction(t.State); e != nil {
			add(e.Path)
		}
	})
	return disks
}

func (s *Supervisor) lookAtDisk(d *diskWatch) {
	room := volumes.RoomToGrow(d.space.Path)
	if room == 0 {
		gauge.ReleasePreallocation(d.space.Path, 50*time.Millisecond)
	}
	for _, t := range []*shortage.Tracker{&d.space, &d.inodes} {
		s.lookAtStorage(t, d, room)
		if t.HasNewSuspect() {
			s.lookAtStorage(t, d, room)
		}
	}
}

// lookAtStorage looks at the space or the inodes of a disk. room is space that counts as free although it is allocated.
func (s *Supervisor) lookAtStorage(t *shortage.Tracker, d *diskWatch, room int64) {
	t.Starting = s.startingOn(t.Path)
	level, inodes := gauge.Storage(t.Path)
	level.Free, level.Size = level.Free+room, level.Size+room
	if t.Resource == v1.SharedInodes {
		level = inodes
	}
	s.look(t, level, func(all []tenant, since time.Time, urgent bool) shortage.Usage {
		if t.IsLow() {
			s.cfg.Reclaim(t.Path)
		}
		d.pool = s.poolOn(t.Path)
		return s.measureStorage(t, d, all, since, urgent)
	})
}

// startingOn returns the tasks without a process that need room on a disk. Every start needs some in the data directory.
func (s *Supervisor) startingOn(disk string) (all []shortage.Task) {
	s.each(func(t *lifecycle.ListedTask, c *container) {
		if t.State.PID != 0 || c.openEviction(t.State) != nil || !shortage.NeedsRoom(t.Want, t.State) {
			return
		}
		wroteThere := slices.ContainsFunc(c.tenancy.storage, func(d Dir) bool { return d.disk == disk })
		if wroteThere || disk == s.cfg.Paths.Data {
			all = append(all, shortage.Task{Name: t.Name, Service: t.Want.Service, Standing: t.Standing})
		}
	})
	return all
}

// poolOn returns the device of the automatic pool if its image is on the disk of a directory, or 0.
func (s *Supervisor) poolOn(dir string) uint64 {
	pool := volumes.PoolOf(s.cfg.Paths.Data)
	disk, _ := gauge.DiskOf(dir)
	if below, _ := gauge.DiskOf(pool.Dir); below.Device != disk.Device || !pool.IsMounted() {
		return 0
	}
	inside, _ := gauge.DiskOf(pool.MountPoint())
	return inside.Device
}

// canWrite reports whether a container can write to the file system of a tracker. The automatic pool gives its room to
// whoever fills its disk, so a volume in the pool counts for the space of that disk.
func (d *diskWatch) canWrite(t *tenant, to *shortage.Tracker) bool {
	isRootReadOnly := t.want != nil && t.want.Template.ReadOnlyRootFilesystem
	return slices.ContainsFunc(t.storage, func(dir Dir) bool {
		if dir.IsRoot && isRootReadOnly {
			return false
		}
		isInPool := d.pool != 0 && dir.device == d.pool
		return dir.disk == to.Path || isInPool && to.Resource == v1.SharedDisk
	})
}

// writesMoreThan chooses the owner of a shared directory. Compose files mount for writing even what a service only reads.
func (t *tenant) writesMoreThan(other *tenant) bool {
	return other == nil || other != t && t.sum(gauge.Written) > other.sum(gauge.Written)
}

func (s *Supervisor) measureStorage(of *shortage.Tracker, d *diskWatch, all []tenant, since time.Time, urgent bool) shortage.Usage {
	began := time.Now()
	all = slices.DeleteFunc(slices.Clone(all), func(t tenant) bool { return !d.canWrite(&t, of) })
	counters, owners, isHostPath := map[string]func() gauge.Tally{}, map[string]*tenant{}, map[string]bool{}
	for i := range all {
		t := &all[i]
		dirs := t.dirsOn(of.Path)
		if len(dirs) == 0 { // the pool's own watch charges for what is in the pool
			continue
		}
		for _, dir := range dirs {
			id := dir.Path + dir.Reuse
			isHostPath[id] = dir.Lasts && !layout.IsBelow(dir.Path, s.cfg.Paths.Data)
			counters[id] = func() gauge.Tally { return gauge.CountTree(dir.Path, since) }
			if t.writesMoreThan(owners[id]) {
				owners[id] = t
			}
		}
		deleted, group := t.account(0, since)[0].ID, t.group
		owners[deleted], counters[deleted] = t, func() gauge.Tally {
			pids, _ := cgroups.PIDs(group)
			return gauge.CountDeleted(pids, dirs[0].device, dirs[0].IsRoot, since)
		}
	}
	d.census.NoWait = slices.ContainsFunc(s.tenants(), func(t tenant) bool { // this goroutine has to watch the try
		return t.IsOnTry(began) && t.Last.Path != ""
	})
	tallies, partial := d.census.Take(counters, urgent)
	maps.DeleteFunc(d.hostPaths, func(id string, _ hostPathUse) bool { return !isHostPath[id] })
	for id, n := range tallies {
		account := shortage.Account{ID: id, Used: n.Bytes, New: n.NewBytes}
		if of.Resource == v1.SharedInodes {
			account.Used, account.New = n.Inodes, n.NewInodes
		} else if isHostPath[id] {
			account = d.chargeHostPath(account, owners[id].sum(gauge.Written))
		}
		owner := owners[id]
		owner.Accounts = append(owner.Accounts, account)
	}
	u := s.measure(all, func(t *tenant) {
		if of.Resource == v1.SharedDisk {
			t.Reserved = t.reservedDisk()
		}
	})
	u.Took, u.Partial = time.Since(began), partial
	if of.Resource == v1.SharedInodes { // a flood of files is itself slow to count, and shows only when that has ended
		const limit = 2 * time.Second // a longer count is of a large volume, which need not grow
		u.Took = max(u.Took, min(2*d.census.Slowest(), limit))
	}
	return u
}

// hostPathUse is the last measurement of a host path.
type hostPathUse struct{ size, written, charged int64 }

// chargeHostPath lets the account of a host path grow by no more than its owner has written. Other programs write
// there too, as in /var/log.
func (d *diskWatch) chargeHostPath(a shortage.Account, written int64) shortage.Account {
	now := hostPathUse{size: a.Used, written: written, charged: a.Used}
	if last, known := d.hostPaths[a.ID]; known {
		now.charged = max(last.charged+min(a.Used-last.size, max(written-last.written, 0)), 0)
	}
	meta.SetEntry(&d.hostPaths, a.ID, now)
	return shortage.Account{ID: a.ID, Used: now.charged, New: min(a.New, written)}
}

// dirsOn returns where the container writes on a disk, its own files first.
func (t *tenant) dirsOn(disk string) []Dir {
	return slices.DeleteFunc(slices.Clone(t.storage), func(d Dir) bool { return d.disk != disk })
}

// reservedDisk returns the space that the container has declared, or 0 if it has left a part open.
func (t *tenant) reservedDisk() int64 {
	reserved := int64(t.reservations().Disk)
	if t.want == nil {
		return 0
	}
	var sizes int64
	for _, v := range t.want.Volumes {
		if v.Size == 0 {
			return reserved
		}
		sizes += v.Size
	}
	return max(reserved, sizes)
}
