package backup

import (
	"encoding/json"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/migrations"
)

// forms are the fields of a line that have an object. A reader refuses unknown fields in an object, but not beside it. So
// an object with fields that no user has asked for, and that the release before the writer lacks, is there twice.
type forms struct {
	// Object is the form for that release.
	Object json.RawMessage `json:"object,omitempty"`
	// Full is the whole object, if that differs.
	Full json.RawMessage `json:"full,omitempty"`

	// Releases 0.2.4 to 0.2.6 have written one of these in place of Full.
	Whole  json.RawMessage `json:"whole,omitempty"`
	Latest json.RawMessage `json:"latest,omitempty"`
	Newest json.RawMessage `json:"newest,omitempty"`
}

// fullest returns the fullest form that this release can read in a backup of a version.
func (f forms) fullest(version string) []byte {
	if isOfNextRelease := meta.IsOlder(migrations.Version, version); isOfNextRelease {
		return f.Object
	}
	for _, form := range []json.RawMessage{f.Full, f.Newest, f.Latest, f.Whole} {
		if form != nil {
			return form
		}
	}
	return f.Object
}

// formsOf returns the forms in which an object is written. What cannot be decoded stays as it is, for Decode to report.
func formsOf(raw store.RawObject) forms {
	only := forms{Object: raw.JSON}
	o, err := decode(v1.Kinds, raw)
	if err != nil || len(v1.UnreadableFields(o, meta.LastRelease)) == 0 {
		return only
	}
	dropAutomaticFields(o)
	reduced, err := meta.Encode(o)
	if err != nil {
		return only
	}
	return forms{Object: reduced, Full: raw.JSON}
}

// dropAutomaticFields removes the fields that the last release lacks, and that a cluster gets without being asked. That
// release has to refuse a backup with other new fields, since it would lose what a user has written.
func dropAutomaticFields(o meta.Object) {
	dropOfJob := func(st *v1.JobStatus) { st.Restores, st.UndoneIn = nil, "" }
	dropOfTemplate := func(t *v1.TaskTemplate) {
		for m := range t.AllMounts() {
			m.Seed.Follow = false // every directory of a Compose project has it
		}
	}
	switch o := o.(type) {
	case *v1.Service:
		o.Status.Exited, o.Status.RunRequest = 0, 0
		dropOfTemplate(&o.Spec.TaskTemplate)
	case *v1.Task:
		o.Spec.RunRequest = v1.RunRequest{}
		dropOfTemplate(&o.Spec.TaskTemplate)
	case *v1.Revision:
		dropOfTemplate(&o.Spec.Template)
	case *v1.Node:
		o.Status.Firewalled = nil
	case *v1.VIP:
		o.Spec.Firewall = nil
	case *v1.Volume:
		o.Status.Checkpoint, o.Status.Standby.Copy.Set = v1.VolumeCheckpoint{}, 0
		o.Status.Replaced, o.Status.Restored = v1.VolumeRestore{}, v1.VolumeRestore{}
	case *v1.Job:
		dropOfJob(&o.Status)
	case *v1.CronJob:
		for i := range o.Status.Report.Runs {
			dropOfJob(&o.Status.Report.Runs[i].Status)
		}
	}
}
