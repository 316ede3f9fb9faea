package custody

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Verb names the method of Disk that carries out an action.
type Verb string

// The verbs.
const (
	Prepare    Verb = "prepare"
	Fill       Verb = "fill"
	Verify     Verb = "verify"
	WriteMark  Verb = "mark"
	RemoveMark Verb = "unmark"
	WriteLabel Verb = "label"
	Rename     Verb = "rename"
	Remove     Verb = "remove"
	SetFreeze  Verb = "freeze"
	Stop       Verb = "stop"
	Outdate    Verb = "outdate"
)

// Action is one call of a Disk. A power cut can follow each.
type Action struct {
	Verb       Verb
	From, At   Place
	Mark       *Mark
	Label      Label
	Turn       int64
	IsOptional bool
}

func (a Action) String() string {
	text := string(a.Verb)
	if a.Verb == Rename {
		text += fmt.Sprintf(" %s %s to", a.From.Kind, a.From.ID)
	}
	return strings.TrimSpace(fmt.Sprintf("%s %s %s", text, a.At.Kind, a.At.ID))
}

func (a Action) perform(d Disk) error {
	switch a.Verb {
	case Prepare:
		return d.Prepare(a.At, a.From)
	case Fill:
		return d.Fill(a.At, a.From)
	case Verify:
		return d.Verify(a.At)
	case WriteMark, RemoveMark:
		return d.WriteMark(a.At, a.Mark)
	case WriteLabel:
		return d.WriteLabel(a.At, a.Label)
	case Rename:
		return d.Rename(a.From, a.At)
	case Remove:
		return d.Remove(a.At)
	case SetFreeze:
		return d.Freeze(a.Turn)
	case Stop:
		return d.Stop(a.At)
	case Outdate:
		return d.Outdate()
	}
	return fmt.Errorf("unknown action %q", a.Verb)
}

// Driver carries out the steps that Next returns.
type Driver struct {
	Disk Disk
	Now  func() time.Time
	// Around, if set, is called in place of each action, which perform carries out. Tests make things go wrong there.
	Around func(a Action, perform func() error) error
}

// Result is how a run has ended.
type Result struct {
	// State has the fields that the goal is about.
	State host.VolumeState
	Err   error
	// Holding is what is on disk now.
	Holding
	Events []Event
}

// Run takes steps until the goal is reached, or one fails.
func (d Driver) Run(w Wanted) Result {
	var events []Event
	for {
		onDisk := OnDisk{Holding: d.Disk.Scan(w.Volume.ID())}
		step := Next(&w, &onDisk, events, d.Now())
		if step.NeedsOthers {
			onDisk.scanOthers(d.Disk, &w)
			step = Next(&w, &onDisk, events, d.Now())
		}
		if step.Verb == "" {
			r := Result{Err: step.Err, Holding: onDisk.Holding, Events: events}
			r.State = report(&w, &r)
			return r
		}
		event := Event{Action: step.Action}
		if d.Around != nil {
			event.Err = d.Around(step.Action, func() error { return event.perform(d.Disk) })
		} else {
			event.Err = event.perform(d.Disk)
		}
		events = append(events, event)
	}
}

// scanOthers adds the listing, and the data that the volume may take.
func (d *OnDisk) scanOthers(disk Disk, w *Wanted) {
	v := &w.Volume
	d.Listing, d.Others = disk.List(), map[string]Holding{}
	var wanted []string
	if w.Goal == Use && v.Adopt != "" {
		wanted = append(named(d.Listing.Kept, v.Name), v.Adopt)
	} else if w.Goal == Replace && v.Step.Data != "" {
		wanted = []string{v.Step.Data}
	}
	for _, id := range wanted {
		d.Others[id] = disk.Scan(id)
	}
}

// named returns the IDs with a name.
func named(ids []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
		other, _ := v1.ParseDataID(id)
		return other != name
	})
}

// report returns what the agent hears of a run.
func report(w *Wanted, r *Result) (s host.VolumeState) {
	err := r.Err
	switch w.Goal {
	case Inspect, Hold, Use, Recreate:
		s.Made, s.Still = err == nil && r.Own.Exists, r.Frozen.Turn
		err = cmp.Or(err, r.Frozen.Err, r.failure(SetFreeze))
	case Replace:
		s.Step = v1.VolumeStepResult{Turn: w.Volume.Step.Turn, Data: w.Volume.Step.Data}
		if err != nil {
			s.Step.Error = err.Error()
		} else {
			s.Step.Snapshot = r.Own.Mark.Replaced
		}
		return s
	case Retire:
		s.Ended = err == nil
		if s.Ended && w.Volume.Ends != host.RemoveData && r.Kept.Exists {
			s.Kept = r.Kept.Path
		}
	case Clear, Seal:
		s.Done = err == nil
	case Receive, Follow, KeepCopy:
	}
	if err != nil {
		s.Problem = err.Error()
	}
	return s
}

func (r *Result) failure(verb Verb) error {
	for _, e := range r.Events {
		if e.Verb == verb {
			return e.Err
		}
	}
	return nil
}

// PutAside returns the ID of the last data that the run has made kept data under another name, or "".
func (r *Result) PutAside() string { return putAside(r.Events).ID }

// HasKeptCopy reports whether the run has made the copy of a standby kept data.
func (r *Result) HasKeptCopy() bool {
	return slices.ContainsFunc(r.Events, func(e Event) bool { return e.From.Kind == Copy && putAside([]Event{e}).Kind != "" })
}

func putAside(events []Event) (last Place) {
	for _, e := range events {
		isKept := e.Verb == Rename && e.At.Kind == Kept && e.Err == nil
		if isKept && e.At.ID != e.From.ID {
			last = e.At
		}
	}
	return last
}
