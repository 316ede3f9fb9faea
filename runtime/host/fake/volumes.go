package fake

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/nilmap"
)

// disks implements host.Volumes.
type disks struct {
	machine *Machine
	volumes map[string]*volumeData // by ID
	kept    map[string]int64       // the data of deleted volumes, by ID
	records map[string]string      // of kept data, by ID
	hasNews bool                   // a lease or a shortage has changed what there is to report
}

// volumeData is the data of one volume: a number instead of files.
type volumeData struct {
	data      int64
	made      bool
	arrivedIn int64               // the turn in which the data came here
	step      v1.VolumeStepResult // the last one
	frozenFor int64               // the turn for which nobody writes it, 0 if tasks may
	// copy comes from another node: what it has so far, and the turn in which it was complete.
	copy struct {
		data  int64
		made  bool
		whole int64
	}
	passEnds time.Time // of the copy; zero if none is running
	asked    host.Volume
	found    struct {
		data     int64
		made, ok bool
	}
	near bool
	replication
}

// mount is a volume of a task.
type mount struct {
	host.Volume
	writes bool
}

func mountsOf(w *host.Task) (all []mount) {
	writes := w.Template.Volumes()
	for _, v := range w.Volumes {
		all = append(all, mount{v, writes[v.Name]})
	}
	return all
}

func (s *disks) volume(id string) *volumeData {
	if s.volumes[id] == nil {
		s.volumes[id] = &volumeData{}
	}
	return s.volumes[id]
}

// mountVolumes gives a process its volumes, or returns why it cannot start.
func (s *disks) mountVolumes(b *container) string {
	for _, v := range b.volumes {
		switch d := s.volume(v.ID()); {
		case d.frozenFor != 0:
			return "volume " + v.Name + " is moving to another node"
		case !d.made && d.copy.whole != 0 && d.copy.made:
			d.adoptCopy()
		case !d.made && v.Made:
			return "the data of volume " + v.Name + " is lost"
		case !d.made && s.hasKept(v.Name):
			return "an earlier volume " + v.Name + " has left kept data"
		case !d.made:
			d.made = true
		}
	}
	s.write(b)
	return ""
}

// write makes a process write to its volumes.
func (s *disks) write(b *container) {
	for _, v := range b.volumes {
		if data, kept := s.kept[v.ID()]; kept && s.machine.OnWrite != nil && v.writes { // a mount follows its directory when that is renamed
			s.kept[v.ID()] = s.machine.OnWrite(v.ID(), data)
		} else if d := s.volume(v.ID()); s.machine.OnWrite != nil && v.writes {
			d.data = s.machine.OnWrite(v.ID(), d.data)
		}
	}
}

func (s *disks) mounted(id string) bool {
	for _, b := range s.machine.containers {
		for _, v := range b.volumes {
			if v.ID() == id && (b.Phase == host.Creating || b.Phase == host.Running || b.Phase == host.Stopping) {
				return true
			}
		}
	}
	return false
}

// adoptCopy replaces the data by a complete copy.
func (d *volumeData) adoptCopy() {
	d.data, d.made, d.arrivedIn = d.copy.data, d.copy.made, d.copy.whole
	d.copy.whole, d.copyTime = 0, time.Time{}
}

// ReconcileVolumes implements host.Volumes.
func (s *disks) ReconcileVolumes(_ context.Context, all []host.Volume) []host.VolumeState {
	out := make([]host.VolumeState, len(all))
	for i, v := range all {
		out[i] = s.reconcile(v)
	}
	return out
}

func (s *disks) reconcile(v host.Volume) (state host.VolumeState) {
	d := s.volume(v.ID())
	if d.follower != nil && !v.Standby.Here {
		d.follower, d.round, d.passEnds, d.wakeAt = nil, nil, time.Time{}, time.Time{}
	}
	switch {
	case v.Standby.Here:
		return s.follow(v, d)
	case v.Step.Turn != 0:
		state.Step = s.takeStep(v, d)
	case v.Ends != "":
		if !d.made && d.copy.whole != 0 && d.copy.made {
			d.adoptCopy()
		}
		if v.Ends == host.KeepData && d.made {
			s.Keep(v.ID(), d.data)
			nilmap.Set(&s.records, v.ID(), v.Records)
		}
		delete(s.volumes, v.ID())
		return host.VolumeState{Ended: true}
	case v.Move == host.MoveFetch || v.Move == host.MoveFinish:
		return s.fetch(v, d)
	case v.Move == host.MoveClear:
		if v.Turn > d.arrivedIn && !s.mounted(v.ID()) {
			s.keepDiverged(v, d)
			d.copyTime = time.Time{}
			d.made, d.data, d.copy.whole, d.copy.data, d.passEnds, d.arrivedIn = false, 0, 0, 0, time.Time{}, 0
			state.Done = true
		}
		return state
	case v.Move == host.MoveFreeze && v.Turn > d.frozenFor:
		d.frozenFor, d.frozenAt = v.Turn, s.machine.Now()
	}
	if v.Move == "" && v.Turn > d.frozenFor {
		d.frozenFor = 0
	}
	if !d.made && d.copy.whole != 0 && d.copy.made {
		d.adoptCopy()
	}
	if state.Made = d.made; v.Made && !d.made {
		state.Problem = "its data is lost"
	}
	if !s.mounted(v.ID()) {
		state.Still = d.frozenFor
	}
	if d.made {
		state.Standby = s.reportPrimary(v, d)
	}
	return state
}

// takeStep carries out a step as soon as no process has the volume. The real host stops those that no task accounts for.
func (s *disks) takeStep(v host.Volume, d *volumeData) v1.VolumeStepResult {
	step := v.Step
	if d.step.Turn >= step.Turn {
		return v1.VolumeStepResult{Turn: step.Turn, Data: step.Data, Error: d.step.Error}
	}
	if s.mounted(v.ID()) {
		return v1.VolumeStepResult{}
	}
	d.step = v1.VolumeStepResult{Turn: step.Turn, Data: step.Data}
	switch data, kept := s.kept[step.Data]; {
	case step.Action == v1.ActionHold:
	case step.Action == v1.ActionAdopt && d.made:
		d.step.Error = "the volume has data"
	case step.Action != v1.ActionEmpty && !kept:
		d.step.Error = "there is no kept data " + step.Data
	default:
		d.outdateCopy(v, s.machine.uptime())
		delete(s.kept, step.Data)
		d.data, d.made, d.copy.whole = data, true, 0
		if s.machine.OnReplace != nil {
			s.machine.OnReplace(step)
		}
	}
	return d.step
}

// Keep adds kept data, as the end of a volume or the upload of a backup does.
func (s *disks) Keep(id string, data int64) {
	nilmap.Set(&s.kept, id, data)
}

// KeptData implements host.Volumes.
func (s *disks) KeptData() (all []v1.KeptData, _ error) {
	for _, id := range meta.SortedKeys(s.kept) {
		all = append(all, v1.KeptData{ID: id, Records: s.records[id]})
	}
	return all, nil
}

func (s *disks) hasKept(volume string) bool {
	for id := range s.kept {
		if name, _ := v1.ParseDataID(id); name == volume {
			return true
		}
	}
	return false
}

// fetch continues a copy, one pass at a time. What MoveFinish asks for is what a pass finds that started after that.
func (s *disks) fetch(v host.Volume, d *volumeData) (state host.VolumeState) {
	if v.Turn <= d.arrivedIn {
		return state
	}
	s.keepDiverged(v, d)
	if d.made { // left over from when the volume was here
		d.copy.data, d.copy.made, d.made, d.arrivedIn = d.data, true, false, 0
	}
	if v.Turn != d.asked.Turn {
		d.near = false
	}
	if state.Near, state.Done = d.near, d.copy.whole == v.Turn; state.Done || !d.passEnds.IsZero() {
		state.Near = state.Near || state.Done
		return state
	}
	if d.near && v.Move == host.MoveFetch {
		return state
	}
	d.asked, d.copy.whole = v, 0
	d.found.data, d.found.made, d.found.ok = s.machine.ReadRemote(v.From, v.ID())
	d.passEnds = s.machine.after(0)
	return state
}

func (d *volumeData) finishPass() {
	if d.passEnds = (time.Time{}); !d.found.ok {
		d.near = false
		return
	}
	d.copy.data, d.copy.made, d.near = d.found.data, d.found.made, true
	if d.asked.Move == host.MoveFinish {
		d.copy.whole = d.asked.Turn
	}
}

// VolumeData returns what the machine has of a volume.
func (s *disks) VolumeData(id string) (data int64, made bool) {
	if d := s.volumes[id]; d != nil {
		return d.data, d.made
	}
	return 0, false
}

// VolumeIDs returns the sorted IDs of the volumes of which there is anything here.
func (s *disks) VolumeIDs() []string { return meta.SortedKeys(s.volumes) }
