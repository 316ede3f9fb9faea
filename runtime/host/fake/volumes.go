package fake

import (
	"context"
	"errors"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

// disks implements host.Volumes. Package custody decides what happens to the data, as on a real node.
type disks struct {
	machine *Machine
	dirs    map[custody.Place]*directory
	volumes map[string]*volumeData // by ID
	claimed map[string]bool        // the IDs in the last ReconcileVolumes; nil before the first
	hasNews bool                   // a lease or a shortage has changed what there is to report
	isDead  bool                   // Hooks.VolumeFault has killed warren, which has yet to be restarted
}

// volumeData is what a machine has of a volume beside its directories.
type volumeData struct {
	frozen custody.Freeze
	replication
	volumeMemory
}

// volumeMemory is lost with warren.
type volumeMemory struct {
	hadData  bool
	step     v1.VolumeStepResult // the last one
	putAside string              // kept data that has not been reported yet
	passes   custody.Passes
	passEnds time.Time // of a move or a standby; zero if none is running
	asked    host.Volume
	found    int64 // by the pass
	failure  error // of the pass
}

// mount is a volume of a task.
type mount struct {
	host.Volume
	writes bool
	dir    *directory
}

var errKilled = errors.New("warren was killed")

func mountsOf(w *host.Task) (all []mount) {
	writes := w.Template.Volumes()
	for _, v := range w.Volumes {
		all = append(all, mount{Volume: v, writes: writes[v.Name]})
	}
	return all
}

func (s *disks) volume(id string) *volumeData {
	if s.volumes[id] == nil {
		s.volumes[id] = &volumeData{}
	}
	return s.volumes[id]
}

// run reaches a goal.
func (s *disks) run(goal custody.Goal, v host.Volume) custody.Result {
	d := s.volume(v.ID())
	v.Made = v.Made || d.hadData
	r := custody.Driver{Disk: disk{s, &v}, Now: s.machine.Now, Around: s.perform}.Run(custody.Wanted{Goal: goal, Volume: v})
	d.hadData = r.Own.Exists || d.hadData && v.From == "" && v.Ends == ""
	if kept := r.PutAside(); kept != "" {
		d.putAside, s.hasNews = kept, true
	}
	return r
}

// perform carries out an action of the custody, with the fault that the owner of the machine wants.
func (s *disks) perform(a custody.Action, do func() error) error {
	if s.isDead {
		return errKilled
	}
	fault := NoFault
	if s.machine.VolumeFault != nil {
		fault = s.machine.VolumeFault(a.String())
	}
	if fault == ActionFails {
		return errAsTold
	}
	s.isDead = fault == WarrenDies
	return do()
}

// mountVolumes gives a process its volumes, or returns why it cannot start.
func (s *disks) mountVolumes(b *container) string {
	for i, v := range b.volumes {
		if err := s.run(custody.Use, v.Volume).Err; err != nil {
			return "volume " + v.Name + ": " + err.Error()
		}
		b.volumes[i].dir = s.dirs[custody.Place{Kind: custody.Own, ID: v.ID()}]
	}
	if s.isDead {
		return errKilled.Error()
	}
	s.write(b)
	return ""
}

// write makes a process write to its volumes.
func (s *disks) write(b *container) {
	for _, v := range b.volumes {
		if s.machine.OnWrite != nil && v.writes && v.dir != nil {
			v.dir.data = s.machine.OnWrite(v.ID(), v.dir.data)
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

// ReconcileVolumes implements host.Volumes.
func (s *disks) ReconcileVolumes(_ context.Context, all []host.Volume) []host.VolumeState {
	s.claimed = make(map[string]bool, len(all))
	for _, v := range all {
		s.claimed[v.ID()] = true
	}
	s.updateFollowers(all)
	out := make([]host.VolumeState, len(all))
	for i, v := range all {
		out[i] = s.reconcile(v)
	}
	return out
}

func (s *disks) reconcile(v host.Volume) (state host.VolumeState) {
	d, goal := s.volume(v.ID()), custody.GoalOf(v)
	if goal != custody.Receive && d.passes.Stop() {
		s.cancelPass(d)
	}
	switch goal { //nolint:exhaustive // no view asks for the others
	case custody.Retire:
		return s.run(goal, v).State
	case custody.Follow:
		return d.withPutAside(s.follow(d))
	case custody.Clear:
		return d.withPutAside(s.run(goal, v).State)
	case custody.Receive:
		return d.withPutAside(s.fetch(v, d))
	case custody.Replace:
		if !s.takeStep(v, d) {
			return state
		}
	}
	state = s.run(custody.Hold, v).State
	state.Step.Turn = v.Step.Turn
	if goal == custody.Replace {
		state.Step = d.step
	}
	if s.mounted(v.ID()) {
		state.Still = 0
	}
	if state.Made {
		state.Standby = s.reportPrimary(v, d)
	}
	return state
}

func (d *volumeData) withPutAside(state host.VolumeState) host.VolumeState {
	if d.putAside != "" {
		report := host.StandbyState{}
		if state.Standby != nil {
			report = *state.Standby
		}
		report.Kept, d.putAside, state.Standby = d.putAside, "", &report
	}
	return state
}

// takeStep carries out a step once, and reports whether it has ended.
func (s *disks) takeStep(v host.Volume, d *volumeData) bool {
	if d.step.Turn != v.Step.Turn {
		if r := s.run(custody.Replace, v); !errors.Is(r.Err, errMounted) {
			d.step = r.State.Step
		}
	}
	return d.step.Turn == v.Step.Turn
}

// KeptData implements host.Volumes.
func (s *disks) KeptData() (all []v1.KeptData, _ error) {
	var ids []string
	for at := range s.dirs {
		if at.Kind == custody.Kept || !s.claimed[at.ID] {
			ids = append(ids, at.ID)
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if kind, dir, form := s.scan(id).Unused(); kind != "" {
			all = append(all, v1.KeptData{ID: id, Form: form, Records: dir.Mark.Records})
		}
	}
	return all, nil
}

// fetch continues the copy of a move. A pass brings what it finds as it begins.
func (s *disks) fetch(v host.Volume, d *volumeData) host.VolumeState {
	m, sealed := s.machine, s.scan(v.ID()).Copy.Mark.Turn
	step := d.passes.Next(v, sealed, m.Now())
	if step.Cancel {
		s.cancelPass(d)
		step = d.passes.Next(v, sealed, m.Now())
	}
	if step.Start {
		d.asked, d.passEnds, d.failure = v, m.after(0), s.run(custody.Receive, v).Err
		data, made, ok := m.ReadRemote(v.From, v.ID())
		if d.found = data; d.failure == nil && !(made && ok) {
			d.failure = errNoAnswer
		}
	}
	return step.State
}

func (s *disks) cancelPass(d *volumeData) {
	d.passEnds = time.Time{}
	d.passes.End(context.Canceled, s.machine.Now())
}

func (s *disks) endPass(d *volumeData) {
	err := d.failure
	if err == nil {
		err = s.writeCopy(d.asked.ID(), d.found, custody.Label{Undated: true})
	}
	if err == nil && d.asked.Move == host.MoveFinish {
		err = s.run(custody.Seal, d.asked).Err
	}
	d.passEnds = time.Time{}
	d.passes.End(err, s.machine.Now())
}

// writeCopy commits a pass, which a replica does at once.
func (s *disks) writeCopy(id string, data int64, l custody.Label) error {
	at := custody.Place{Kind: custody.Copy, ID: id}
	return s.perform(custody.Action{Verb: custody.Fill, At: at}, func() error { return s.storeCopy(id, data, l) })
}

func (s *disks) storeCopy(id string, data int64, l custody.Label) error {
	d := s.dirs[custody.Place{Kind: custody.Copy, ID: id}]
	if d == nil || d.mark != nil {
		s.machine.expect(false, "the copy of "+id+" is written although it is sealed or gone")
		return host.ErrNotFound
	}
	d.data, d.label = data, l
	return nil
}

// VolumeIDs returns the sorted IDs of the volumes of which there is anything here.
func (s *disks) VolumeIDs() []string { return meta.SortedKeys(s.volumes) }
