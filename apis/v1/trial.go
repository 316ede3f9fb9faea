package v1

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
)

// Trial is a change that is rolled back unless a user confirms it in time. The leader rolls it back, and so does each node that the change has
// disconnected.
type Trial = meta.Resource[TrialSpec, TrialStatus]

// TrialSpec is written in the same commit as the change.
type TrialSpec struct {
	// Within is the time to confirm the change.
	Within meta.Duration `json:"within"`
	// Before lists the changed objects.
	Before []TrialObject `json:"before,omitempty"`
	// Objects are the states before and after the change, as a list of {was, is} in JSON, compressed with gzip.
	Objects Blob `json:"objects,omitempty"`
	// Decision is Keep or Undo once a user has decided. The leader sets Undone when it has rolled back the change.
	Decision TrialDecision `json:"decision,omitempty"`
}

// TrialObject is an object that was changed.
type TrialObject struct {
	// Kind and Name are those of the object.
	Kind string `json:"kind"`
	Name string `json:"name"`
	// New is set if the change created the object.
	New bool `json:"new,omitempty"`
	// Was and Is identify the state before and after the change: the template of a Service, or the content of a Config.
	Was string `json:"was,omitempty"`
	Is  string `json:"is,omitempty"`
}

// TrialDecision is what a user has decided about a change.
type TrialDecision string

// The values of TrialDecision.
const (
	TrialKeep   TrialDecision = "Keep"
	TrialUndo   TrialDecision = "Undo"
	TrialUndone TrialDecision = "Undone"
)

// TrialStatus is written by the leader.
type TrialStatus struct {
	// Phase is empty during the trial, then Confirmed or TakenBack.
	Phase TrialPhase `json:"phase,omitempty"`
	// WaitsFor is a task whose update lock holds up the change. The time does not run meanwhile.
	WaitsFor string `json:"waitsFor,omitempty"`
	// Restarted is when the last such wait ended, and the time began anew.
	Restarted time.Time `json:"restarted,omitzero"`
	// Ended is when the trial ended, Message what was done.
	Ended   time.Time `json:"ended,omitzero"`
	Message string    `json:"message,omitempty"`
}

// TrialPhase is the result of a trial.
type TrialPhase string

// The values of TrialPhase.
const (
	TrialConfirmed TrialPhase = "Confirmed"
	TrialTakenBack TrialPhase = "TakenBack"
)

// Limits of Within.
const (
	MinTrial = 10 * time.Second
	MaxTrial = 24 * time.Hour
)

// Triable are the kinds whose changes can be rolled back. Other kinds are data, rights or secrets.
var Triable = []string{"Service", "Config", "Node", "Ingress", "CronJob", "CustomResource"}

// Kind implements meta.Spec.
func (*TrialSpec) Kind() string { return "Trial" }

// Default implements meta.Spec.
func (*TrialSpec) Default() {}

// Validate implements meta.Spec.
func (s *TrialSpec) Validate(p *meta.Problems, at string) {
	if w := time.Duration(s.Within); w < MinTrial || w > MaxTrial {
		p.Add(at+".within", "%s is out of range; %s to %s are allowed", s.Within, meta.Duration(MinTrial), meta.Duration(MaxTrial))
	}
	if allowed := []string{string(TrialKeep), string(TrialUndo), string(TrialUndone)}; s.Decision != "" && !slices.Contains(allowed, string(s.Decision)) {
		p.Add(at+".decision", "%s", notAllowed(string(s.Decision), allowed))
	}
	changes, err := s.Changes()
	if err != nil {
		p.Add(at+".objects", "%v", err)
		return
	}
	for i, b := range s.Before {
		here, c := at+".before"+index(i), changes[b.Key()]
		switch {
		case !slices.Contains(Triable, b.Kind):
			p.Add(here+".kind", "%s", notAllowed(b.Kind, Triable))
		case b.New != (c.Was == nil) || c.Was == nil && c.Is == nil:
			p.Add(here, "objects must record the previous state, unless the object is new, and the new state")
		case b.Kind == NodeKind.Name && (c.Was == nil || c.Is == nil):
			p.Add(here, "nodes are added by joining, and removed with warrenctl node rm")
		}
	}
}

// Key returns the key of the object.
func (b *TrialObject) Key() meta.Key { return meta.Key{Kind: b.Kind, Name: b.Name} }

// maxBefore limits the uncompressed size of the objects in a trial.
const maxBefore = 16 << 20

// TrialChange is the state of an object before and after a change. It is nil if the object did not exist.
type TrialChange struct{ Was, Is meta.Object }

type packedChange struct {
	Was json.RawMessage `json:"was,omitempty"`
	Is  json.RawMessage `json:"is,omitempty"`
}

// SetChanges stores changes in the spec.
func (s *TrialSpec) SetChanges(all []TrialChange) error {
	list := make([]packedChange, len(all))
	for i, c := range all {
		for o, to := range map[meta.Object]*json.RawMessage{c.Was: &list[i].Was, c.Is: &list[i].Is} {
			if o == nil {
				continue
			}
			text, err := meta.Encode(o)
			if err != nil {
				return err
			}
			*to = text
		}
	}
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write(text); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	s.Objects = packed.Bytes()
	return nil
}

// Changes returns the stored changes.
func (s *TrialSpec) Changes() (map[meta.Key]TrialChange, error) {
	if len(s.Objects) == 0 {
		return nil, nil
	}
	unreadable := errors.New("is not a list of objects, compressed with gzip")
	r, err := gzip.NewReader(bytes.NewReader(s.Objects))
	if err != nil {
		return nil, unreadable
	}
	text, err := io.ReadAll(io.LimitReader(r, maxBefore+1))
	if err != nil || len(text) > maxBefore {
		return nil, unreadable
	}
	var list []packedChange
	if json.Unmarshal(text, &list) != nil {
		return nil, unreadable
	}
	all := map[meta.Key]TrialChange{}
	for _, one := range list {
		var c TrialChange
		for to, text := range map[*meta.Object]json.RawMessage{&c.Was: one.Was, &c.Is: one.Is} {
			if text == nil {
				continue
			}
			if *to, err = Kinds.Decode(text); err != nil {
				return nil, unreadable
			}
		}
		for _, o := range []meta.Object{c.Was, c.Is} {
			if o != nil {
				all[o.Key()] = c
			}
		}
	}
	return all, nil
}

// trialFixed makes a trial immutable, except for a decision that was not made yet.
func trialFixed(old, new meta.Object, p *meta.Problems) {
	was, is := old.(*Trial), new.(*Trial)
	if !slices.Equal(was.Spec.Before, is.Spec.Before) || !bytes.Equal(was.Spec.Objects, is.Spec.Objects) || was.Spec.Within != is.Spec.Within {
		p.Add("spec", "cannot be modified once the change is applied, except for its decision")
	}
	d := is.Spec.Decision
	if was.Spec.Decision == d || was.Spec.Decision == "" && was.Status.Phase == "" || was.Spec.Decision == TrialUndo && d == TrialUndone {
		return
	}
	p.Add("spec.decision", "is already made: the change is %s", map[TrialDecision]string{TrialKeep: "kept", TrialUndo: "rolled back", TrialUndone: "rolled back"}[was.Spec.Decision])
}

// trialRemovable refuses to delete a pending trial: nobody would roll back the change.
func trialRemovable(o meta.Object) string {
	if t := o.(*Trial); t.Status.Phase == "" {
		return "the change is waiting for confirmation: warrenctl confirm " + t.Metadata.Name + ", or warrenctl confirm --undo " + t.Metadata.Name
	}
	return ""
}

// TrialTimeLeft returns the remaining time of a trial. It is never more than all of it, since the clock may be wrong.
func TrialTimeLeft(t *Trial, now time.Time) time.Duration {
	if t.Status.WaitsFor != "" {
		return time.Duration(t.Spec.Within)
	}
	began := cmp.Or(t.Status.Restarted, t.Metadata.Created)
	all := time.Duration(t.Spec.Within)
	return min(max(began.Add(all).Sub(now), 0), all)
}

// TrialPending reports whether a change waits for a decision.
func TrialPending(t *Trial) bool { return t.Status.Phase == "" && t.Spec.Decision == "" }

// TrialOf returns the pending trial that changed the template of a service, or a Config that its tasks are replaced for, or nil. there
// reports whether the service existed before.
func TrialOf(trials []*Trial, s *Service) (t *Trial, there bool) {
	_, pinned := s.Spec.Sources()
	for _, t := range trials {
		if !TrialPending(t) {
			continue
		}
		changed := false
		for i := range t.Spec.Before {
			b := &t.Spec.Before[i]
			if b.Was == b.Is {
				continue
			}
			if b.Kind == ServiceKind.Name && b.Name == s.Metadata.Name {
				if !hasTemplate(s, b.Is) { // it was changed again, and that change needs no confirmation
					return nil, false
				}
				if hasTemplate(s, b.Was) { // only internal is on trial, which replaces no task
					continue
				}
				return t, !b.New
			}
			changed = changed || slices.Contains(pinned, b.Key())
		}
		if changed {
			return t, true
		}
	}
	return nil, false
}

// TrialSummary returns the state of a trial in one word.
func TrialSummary(t *Trial) string {
	switch {
	case t.Status.Phase != "":
		return string(t.Status.Phase)
	case t.Spec.Decision == TrialKeep:
		return string(TrialConfirmed)
	case t.Spec.Decision != "":
		return string(TrialTakenBack)
	}
	return "Unconfirmed"
}

var trialColumns = []meta.Column{
	column("STATE", func(t *Trial, _ time.Time) string { return TrialSummary(t) }),
	column("LEFT", func(t *Trial, now time.Time) string {
		if !TrialPending(t) {
			return "-"
		}
		return meta.Duration(TrialTimeLeft(t, now).Round(time.Second)).String()
	}),
	column("OBJECTS", func(t *Trial, _ time.Time) string { return fmt.Sprint(len(t.Spec.Before)) }),
	column("AGE", func(t *Trial, now time.Time) string { return Age(t.Metadata.Created, now) }),
	wideColumn("MESSAGE", func(t *Trial, _ time.Time) string { return cmp.Or(t.Status.Message, "-") }),
}

// TriedRun is the run of a one-shot service on trial. If the trial is undone, the earlier run is not repeated.
type TriedRun struct {
	// Trial is the name of the trial.
	Trial string `json:"trial"`
	// Completed is the hash of the template that had completed before.
	Completed string `json:"completed"`
}

// Earlier is the state to which a task returns if it was created by a trial that has disconnected its node.
type Earlier struct {
	// Trial is the name of the trial.
	Trial string `json:"trial"`
	// Template is the earlier template of the service. Empty if there was no service.
	Template *TaskTemplate `json:"template,omitempty"`
	// ImageDigest is the digest of the earlier image.
	ImageDigest string `json:"imageDigest,omitempty"`
	// Sources are the Secrets and Configs of the earlier template, and their versions.
	Sources []Source `json:"sources,omitempty"`
}
