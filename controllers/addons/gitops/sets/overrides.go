package sets

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
)

// annotationOverridden on a Set lists the objects that may differ from its applied revision because of an override.
// An object stays on the list after its release, until the set has restored it.
const annotationOverridden = "warren.io/overridden"

func overriddenIn(tx *control.Tx, set *v1.Set) []meta.Key {
	cluster, _ := control.Get[v1.Cluster](tx, v1.ClusterName)
	return v1.OverriddenIn(cluster, set.Metadata.Name)
}

// followOverrides reports the overrides of the set, and restores the objects that were released.
func (r *run) followOverrides() {
	// A revision is not judged by what it does not control, or it would wait for its own version for ever.
	maps.DeleteFunc(r.status.Changed, func(entry, _ string) bool { return slices.Contains(r.overridden, keyOf(entry)) })

	var released []meta.Key
	r.readNote(annotationOverridden, &released)
	released = slices.DeleteFunc(released, func(key meta.Key) bool { return slices.Contains(r.overridden, key) })
	var messages []string
	if len(r.overridden) > 0 {
		messages = append(messages, fmt.Sprintf("the %s is overridden for %s", r.policy.noun, refsOf(r.overridden)))
	}
	switch p := r.restore(released); {
	case p.Done():
		released = nil
	case control.IsPermanent(p.Err):
		messages = append(messages, fmt.Sprintf("cannot restore %s after its override: %v", refsOf(released), p.Err))
	}
	if all := slices.Concat(r.overridden, released); len(all) > 0 {
		r.writeNote(annotationOverridden, all)
	} else {
		r.writeNote(annotationOverridden, nil)
	}
	r.reportOverrides(short(strings.Join(messages, "; ")))
}

// restore gives released objects their state in the applied revision. Bundles and kiosk directories correct no drift,
// so nothing else would bring the changes that these objects have missed.
func (r *run) restore(released []meta.Key) control.Progress[struct{}] {
	v := r.status.Applied
	switch {
	case len(released) == 0, v.Content == "":
		return control.Progress[struct{}]{Runs: 1}
	case r.policy.suspended:
		return control.Progress[struct{}]{}
	case r.status.Incomplete, r.status.Previous != nil: // the applied revision is about to change
		return control.Progress[struct{}]{}
	}
	v.Prune, v.Force = v.Prune && v.Number == r.set.Spec.Wanted.Number, true
	return r.want(fmt.Sprint("restore", released), Job{Version: v, Only: released}, time.Minute)
}

// Unrestored returns the objects that may differ from the applied revision of a set because of an override.
func Unrestored(set *v1.Set) (keys []meta.Key) {
	(&run{set: set}).readNote(annotationOverridden, &keys)
	return keys
}

// RecordRelease has the services judged that a commit changes by restoring released objects. changed is as in Commit.
func RecordRelease(set *v1.Set, changed map[string]string, now time.Time) {
	st, released := &set.Status, rollback.Released(set)
	maps.Copy(released, changed)
	rollback.SetReleased(set, released)
	if st.FailureOf(st.Applied) != nil || standingFailure(st) != nil { // another verdict would displace that failure
		return
	}
	c := Commit{Changed: maps.Clone(changed)}
	for entry, text := range st.Changed {
		if strings.HasPrefix(entry, JobPrefix) { // they still count
			c.Changed[entry] = text
		}
	}
	st.AppliedAt = now
	watch(st, c, now)
}

// ForgetReleases makes the set the way back again for the services that a commit changes. objects are its manifests.
func ForgetReleases(set *v1.Set, c Commit, objects []meta.Object) {
	released := rollback.Released(set)
	maps.DeleteFunc(released, func(name, _ string) bool {
		isPruned := len(objects) > 0 && !slices.ContainsFunc(objects, func(o meta.Object) bool { return o.Key() == keyOf(name) })
		return c.Changed[name] != "" || isPruned
	})
	rollback.SetReleased(set, released)
}

// isReleased reports whether a member was last changed by the end of an override, so that it goes back by itself.
func (r *run) isReleased(key meta.Key) bool { return rollback.IsReleased(r.set, r.service(key)) }

// failRelease records that a released service has failed. The revision stays: an earlier one would pass over the
// version that ran during the override.
func (r *run) failRelease(f v1.SetFailure, message string) {
	const note = "it has failed after its override, so only that service is rolled back, if it can be"
	st := r.status
	if st.FailureOf(st.Applied) != nil || standingFailure(st) != nil {
		return
	}
	r.fail(st.Applied, v1.SourceUnhealthy, st.Applied.About()+": "+message+"; "+note)
	st.Failed[0].Cause, st.Failed[0].Template = f.Cause, f.Template
	r.hold(note)
}

// reportOverrides sets the condition Overridden, or removes it if the message is empty.
func (r *run) reportOverrides(message string) {
	const overridden = v1.ConditionOverridden
	switch was := r.status.Conditions.Find(overridden); {
	case message == was.Message:
	case message == "":
		removeCondition(r.status, overridden)
		r.tx.Event(r.policy.source, "Released", "the %s is no longer overridden", r.policy.noun)
	default:
		is := meta.Condition{Type: overridden, Status: meta.True, Reason: overridden, Message: message}
		r.status.Conditions = r.status.Conditions.With(is, r.tx.Now())
		r.tx.Warn(r.policy.source, overridden, "%s", message)
	}
}

// overrideNote returns the words that limit the claim that the cluster has a revision, or "".
func (r *run) overrideNote() string {
	if len(r.overridden) == 0 {
		return ""
	}
	return ", except for what is overridden"
}

func refsOf(keys []meta.Key) string {
	var refs []string
	for _, key := range keys {
		key = key.Unwrap()
		refs = append(refs, strings.ToLower(key.Kind)+"/"+key.Name)
	}
	return strings.Join(refs, ", ")
}

// readNote decodes an annotation of the set.
func (r *run) readNote(annotation string, to any) {
	_ = json.Unmarshal([]byte(r.set.Metadata.Annotations[annotation]), to) // it is usually absent
}

// writeNote sets an annotation of the set at the end of the run. nil removes it.
func (r *run) writeNote(annotation string, value any) {
	r.notes[annotation] = ""
	if value != nil {
		text, _ := json.Marshal(value) // the values are plain data
		r.notes[annotation] = string(text)
	}
}
