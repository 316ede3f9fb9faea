package why

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// Recorder records the changes of users: all of them in a trace, and an event for each changed or deleted object in the store. The
// events are part of the same commit and survive a restart.
type Recorder struct {
	Trace *control.Trace
	// NewEvent returns the Event resource for an event, like Engine.Record.
	NewEvent func(find func(meta.Key) (meta.Object, bool), source string, n control.Event, now time.Time) meta.Object
	Now      func() time.Time
	// OnChange, if set, is called for each changed object after the commit. It must not block.
	OnChange func(UserChange)
}

// UserChange is the change of an object by a user. Revision is 0 if the result of the commit is unknown.
type UserChange struct {
	At       time.Time
	Author   string
	Revision store.Revision
	Verb     string
	Key      meta.Key
	Fields   []string // changed paths, without values
}

// Wrap returns a store that records commits. Commits without an author are passed on.
func (r Recorder) Wrap(inner store.Store) store.Store { return &recorded{inner, r} }

type recorded struct {
	store.Store
	Recorder
}

// ListRaw implements store.Packer.
func (r *recorded) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, r.Store, kinds...)
}

// Source is the source of events about changes of users.
const Source = "api"

// maxCommitEvents limits the events of a commit.
const maxCommitEvents = 20

// Commit implements store.Store.
func (r *recorded) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	author := store.Author(ctx)
	if author == "" {
		return r.Store.Commit(ctx, ops...)
	}
	d := control.Decision{Source: author, At: r.Now()}
	all := slices.Clone(ops)
	fields := map[meta.Key][]string{}
	for _, op := range ops {
		deed, ok, err := r.deed(ctx, op, fields)
		if err != nil {
			return 0, err
		}
		if !ok {
			continue
		}
		d.Effects = append(d.Effects, deed)
		if note, tell := eventFor(author, deed); tell && len(all)-len(ops) < maxCommitEvents {
			e := r.NewEvent(r.find(ctx), Source, note, d.At)
			all = append(all, store.Op{Verb: store.Put, Key: e.Key(), Object: e, Guard: store.Any})
		}
	}
	rev, err := r.Store.Commit(ctx, all...)
	if err == nil {
		d.Revision = rev
		r.Trace.Add(d)
	}
	if err == nil || errors.Is(err, store.ErrUnknown) {
		r.tellDone(d, fields)
		r.tellDebugged(d, ops)
	}
	return rev, err
}

func (r *recorded) tellDone(d control.Decision, fields map[meta.Key][]string) {
	if r.OnChange == nil {
		return
	}
	for _, deed := range d.Effects {
		r.OnChange(UserChange{At: d.At, Author: d.Source, Revision: d.Revision, Verb: string(deed.Verb), Key: deed.Key, Fields: fields[deed.Key]})
	}
}

// tellDebugged names the task or node that a job enters, since the job is soon gone.
func (r *recorded) tellDebugged(d control.Decision, ops []store.Op) {
	for _, op := range ops {
		job, ok := op.Object.(*v1.Job)
		creates := func(e control.Effect) bool { return e.Key == op.Key && e.Verb == control.Created }
		isNewSession := ok && job.Spec.Debug != nil && slices.ContainsFunc(d.Effects, creates)
		if !isNewSession || r.OnChange == nil {
			continue
		}
		target := meta.Key{Kind: v1.TaskKind.Name, Name: job.Spec.Debug.Task}
		if target.Name == "" {
			target = meta.Key{Kind: v1.NodeKind.Name, Name: job.Spec.Debug.Node}
		}
		r.OnChange(UserChange{At: d.At, Author: d.Source, Revision: d.Revision, Verb: "asked to debug", Key: target,
			Fields: []string{"job/" + job.Metadata.Name, job.Spec.Image}})
	}
}

func (r *recorded) find(ctx context.Context) func(meta.Key) (meta.Object, bool) {
	return func(k meta.Key) (meta.Object, bool) {
		o, err := r.Store.Get(ctx, k)
		return o, err == nil
	}
}

// deed returns the effect of an operation and the changed fields. ok is false if it does not concern people.
func (r *recorded) deed(ctx context.Context, op store.Op, fields map[meta.Key][]string) (control.Effect, bool, error) {
	d := control.Effect{Key: op.Key, Verb: control.Created}
	if op.Verb == store.Check || op.Key.Kind == v1.EventKind.Name || op.Verb == store.Put && op.Guard == store.Absent {
		return d, op.Verb == store.Put && op.Guard == store.Absent, nil
	}
	old, err := r.Store.Get(ctx, op.Key)
	switch {
	case errors.Is(err, store.ErrNotFound):
		return d, op.Verb == store.Put, nil
	case err != nil:
		return d, false, err
	}
	if op.Verb == store.Delete || !op.Object.Meta().Deleted.IsZero() {
		d.Verb = control.Deleted
		return d, old.Meta().Deleted.IsZero(), nil
	}
	changes := manifest.Changes(old, op.Object)
	for _, c := range changes {
		fields[op.Key] = append(fields[op.Key], c.Path)
	}
	if op.Key.Kind == v1.ServiceKind.Name && len(changes) > maxFields+1 {
		changes = settingsFirst(changes)
	}
	d.Verb, d.Reason = control.Changed, fieldsOf(changes)
	if op.Key.Kind == v1.CustomResourceKind.Name && len(changes) > 0 {
		// Any of its values may be a secret, and debug bundles have the events.
		d.Reason = manifest.Enumerate(fields[op.Key]) + " changed"
	}
	return d, d.Reason != "", nil
}

func eventFor(author string, d control.Effect) (control.Event, bool) {
	n := control.Event{About: d.Key, Reason: v1.ReasonChanged, Message: author + ": " + d.Reason}
	switch d.Verb {
	case control.Created:
		return n, false // the object has a creation time, and a thousand new services should not cause a thousand events
	case control.Deleted:
		n.Reason, n.Message = "Deleted", author+" deleted it"
	}
	return n, true
}

// Limits of the description of a change.
const (
	maxFields = 4
	maxValue  = 40
)

// settingsFirst keeps a long description from leaving out the fields that no revision has. An undo looks for them.
func settingsFirst(changes []manifest.FieldChange) []manifest.FieldChange {
	var settings, others []manifest.FieldChange
	for _, c := range changes {
		if strings.HasPrefix(c.Path, "spec.") && manifest.IsSetting(c.Path) {
			settings = append(settings, c)
		} else {
			others = append(others, c)
		}
	}
	return append(settings, others...)
}

// fieldsOf describes changes in a few words. It omits the values of environment variables and configs, which may be secret.
func fieldsOf(changes []manifest.FieldChange) string {
	var words []string
	changes = slices.DeleteFunc(slices.Clone(changes), func(c manifest.FieldChange) bool {
		return strings.HasSuffix(c.Path, "."+v1.AnnotationUndoneTo) // it comes with AnnotationUndone
	})
	for i, c := range changes {
		if i == maxFields && len(changes) > maxFields+1 {
			words = append(words, fmt.Sprintf("and %d more fields", len(changes)-maxFields))
			break
		}
		words = append(words, fieldWords(c))
	}
	return strings.Join(words, ", ")
}

func fieldWords(c manifest.FieldChange) string {
	switch {
	case strings.HasSuffix(c.Path, "."+v1.AnnotationRestartedAt),
		strings.HasSuffix(c.Path, "."+v1.AnnotationRestartedTasks):
		return "restart requested"
	case strings.HasSuffix(c.Path, "."+v1.AnnotationRunRequest) && len(strings.Fields(c.To)) > 1:
		return strings.ToLower(strings.Trim(strings.Fields(c.To)[1], `"`)) + " in place requested"
	case strings.HasSuffix(c.Path, "."+v1.AnnotationUndone):
		return "undo requested"
	case strings.HasSuffix(c.Path, "."+v1.AnnotationBackupAt) && c.To != "":
		return "backup requested"
	case strings.HasPrefix(c.Path, "spec.env") || strings.HasPrefix(c.Path, "spec.data.") || strings.HasPrefix(c.Path, "spec.binaryData.") || len(c.From) > maxValue || len(c.To) > maxValue:
		return c.Path + " changed"
	case c.From == "":
		return fmt.Sprintf("%s set to %s", c.Path, c.To)
	case c.To == "":
		return c.Path + " removed"
	}
	return fmt.Sprintf("%s %s -> %s", c.Path, c.From, c.To)
}
