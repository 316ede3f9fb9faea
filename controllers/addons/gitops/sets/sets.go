// Package sets applies the revisions of sets, watches the services that they change, and rolls back revisions that fail. Git
// repositories, bundles and the kiosk directory only submit revisions, so all of them are applied and rolled back in the same way.
//
// A set can write any kind. Its writes go through the same admission as those of users and may be rejected, so applying is slow
// work. Each run makes one commit, which includes the status of the set, so all progress is recorded in the store.
package sets

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// Controller works on one Set at a time.
type Controller struct {
	Applier Applier
	Memory  *Memory
	// StableTime is how long the services of a revision have to run before it is healthy.
	StableTime time.Duration
	// FindImage asks a registry for an image that a failed revision has lacked. It may be nil.
	FindImage rollback.FindImage
}

// Contract implements control.Controller.
func (Controller) Contract() control.Contract {
	return control.Contract{
		Name: "sets", Kind: "Set", Runs: control.OnLeader,
		Reads: health.Reads([]control.Input{
			{Kind: "Set"}, {Kind: "SetRevision", Items: control.NoItems},
			{Kind: "GitSource", Items: setOf(v1.GitSetPrefix)}, {Kind: "Bundle", Items: setOf(v1.BundleSetPrefix)},
			{Kind: "Trial", Items: trigger.All}, {Kind: "ImageCopy", Items: trigger.All}, {Kind: "Revision", Items: control.NoItems},
			{Kind: "Service", Items: trigger.All}, {Kind: "Task", Items: trigger.All}, {Kind: "Node", Items: trigger.All},
			{Kind: "Ingress", Items: trigger.All}, {Kind: "FloatingAddress", Items: trigger.All}, {Kind: "Job", Items: trigger.All},
			{Kind: "Cluster", Items: trigger.All}, {Kind: "CronJob", Items: trigger.All}, {Kind: "CustomResource", Items: trigger.All},
			{Kind: "Secret", Items: trigger.All}, control.On(setsOfDownload),
		}),
		Writes:  []string{"Set.status", "Set.metadata.annotations", "SetRevision", "Node.status.imageOrders"},
		Commits: []string{control.Manifests},
	}
}

func setOf(prefix string) func(old, new meta.Object) []string {
	return func(_, new meta.Object) []string {
		if new == nil {
			return nil // the set goes with it
		}
		return []string{prefix + new.Key().Name}
	}
}

// run is one reconcile.
type run struct {
	Controller
	tx     *control.Tx
	set    *v1.Set
	status *v1.SetStatus // as it will be
	policy sourcePolicy
	judge  *rollback.Judge
	ready  readiness
	// overridden are the objects that the set leaves alone.
	overridden []meta.Key
	// notes are the annotations that the run gives the set. An empty one is removed.
	notes map[string]string
}

// Reconcile implements control.Controller.
func (c Controller) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	set, ok := control.Get[v1.Set](tx, name)
	if !ok {
		c.Memory.forget(name)
		writeDownloads(tx, name, nil)
		return control.Result{}, nil
	}
	r := &run{Controller: c, tx: tx, set: set, status: meta.CloneOf(&set.Status), overridden: overriddenIn(tx, set)}
	r.notes = map[string]string{rollback.AnnotationLockWait: ""} // a wait ends unless this run continues it
	if r.policy, ok = policyOf(tx, set); !ok {
		return control.Result{}, nil
	}
	r.judge = &rollback.Judge{Tx: tx, History: &c.Memory.history, IsChanged: r.isChanged}
	active := r.followTrial() && !r.policy.suspended
	r.followOverrides()
	r.assess(active)
	if active || r.policy.suspended {
		r.ready = r.maySwitch(r.prepare())
	}
	if active {
		r.advance()
	}
	control.Modify(tx, set, func(s *v1.Set) {
		s.Status = *meta.CloneOf(r.status)
		for name, text := range r.notes {
			s.Metadata.Annotate(name, text)
		}
	})
	r.collect()
	return tx.Result(), nil
}

// advance wants the next commit, and reports how far the wanted revision is.
func (r *run) advance() {
	st, wanted := r.status, r.set.Spec.Wanted
	back, goesBack := r.wayBack()
	isNew := r.isNew()
	switch {
	case st.Previous != nil || goesBack && (!isNew || r.blocked() != "" || r.isRefused()):
		r.rollBack(back)
		if isNew && r.isRefused() && !r.isFinal() {
			r.applyWanted()
		}
	case st.Incomplete && st.FailureOf(st.Applied) == nil:
		r.resume()
	case (!isNew || r.blocked() != "" || r.isRefused()) && r.goesForward():
	case wanted.Number == 0:
		r.correctDrift()
	case r.blocked() != "":
		r.report(r.blockedReason(), r.blocked()+r.rollbackNote(st.Applied)+r.leftOutNote())
		r.correctDrift()
	case wanted.Number == st.Applied.Number:
		if p := r.correctDrift(); control.IsPermanent(p.Err) {
			r.report(v1.SourceRefused, wanted.Title+": "+p.Err.Error())
		} else if !r.isRefused() || p.Done() {
			r.report(v1.SourceApplied, "")
		}
	case !isNew || r.isFinal():
		r.correctDrift()
	default:
		if r.applyWanted(); r.isRefused() {
			r.correctDrift()
		}
	}
}

// isNew reports whether the wanted revision has yet to be applied. After a change of the source, such as a revoked key,
// it has to be fetched again first.
func (r *run) isNew() bool {
	wanted := r.set.Spec.Wanted
	return wanted.Number != r.status.Applied.Number && wanted.Generation == r.policy.generation
}

// isRefused reports whether the last attempt to apply the wanted revision was refused.
func (r *run) isRefused() bool { return r.hasReported(v1.SourceRefused) }

func (r *run) hasReported(reason string) bool {
	return r.status.Observed == r.set.Spec.Wanted.Number && r.status.Conditions.Find(v1.ConditionApplied).Reason == reason
}

// isFinal reports whether a refusal stays. Whoever has brought a bundle is told of it, and would not expect it to be applied later.
func (r *run) isFinal() bool { return r.isRefused() && r.policy.interval == 0 }

// blocked returns why the wanted revision is not to be applied now, or "".
func (r *run) blocked() string {
	wanted := r.set.Spec.Wanted
	if f := r.status.FailureOf(wanted); f != nil && f.Version.Name == wanted.Name {
		return f.Message
	} else if f != nil {
		return fmt.Sprintf("%s: has the same manifests as %s", describe(wanted), f.Message)
	}
	if r.ready.message != "" {
		return describe(wanted) + ": " + r.ready.message
	}
	return ""
}

// rollbackNote returns the words that say that the wanted revision gives way to another one, or "".
func (r *run) rollbackNote(to v1.SetVersion) string {
	wanted := r.set.Spec.Wanted
	f := r.status.FailureOf(wanted)
	if f == nil || f.Reason == v1.SourceUnconfirmed || f.Version.Name != wanted.Name || to.Same(wanted) || to.Title == "" {
		return ""
	}
	note := ""
	if last := &r.status.Failed[0]; f != last && f.Version.Number == last.Version.Number {
		f = last
		note = "; the rest has failed, too: " + f.Message
	}
	if to.Number == f.Version.Number { // the rest of it runs
		return note
	}
	note += "; it is rolled back to " + to.Title
	if len(f.Kept) > 0 {
		note += ", except for " + strings.Join(f.Kept, ", ")
	}
	if rollback.AwaitsImages(r.status.Retry) {
		note += "; it is tried again when its image is available"
	}
	return note
}

func (r *run) blockedReason() string {
	if f := r.status.FailureOf(r.set.Spec.Wanted); f != nil {
		return f.Reason
	}
	return cmp.Or(r.ready.reason, v1.SourcePending)
}

func describe(v v1.SetVersion) string { return strings.TrimSuffix(v.About()+": "+v.Subject, ": ") }

// report sets the condition Applied, and records an event when it changes.
func (r *run) report(reason, message string) {
	st, wanted := r.status, r.set.Spec.Wanted
	was, is := st.Conditions.Find(v1.ConditionApplied), meta.Condition{Type: v1.ConditionApplied, Status: meta.False, Reason: reason, Message: short(message)}
	if reason == v1.SourceApplied {
		is.Status, is.Message = meta.True, "the cluster has what the "+r.policy.noun+" has"+r.overrideNote()+retryNote(st.Retry)+remarks(wanted.Files)
	}
	switch {
	case reason == v1.SourceApplied && IsUndecided(st, wanted) && wanted.Name != "":
		r.tx.Event(r.policy.source, reason, "%s", describe(wanted))
	case reason == v1.SourceApplied || was.Reason == is.Reason && was.Message == is.Message:
	case st.Downloading && r.set.Status.Downloading && r.hasReported(reason): // only its progress is new
	case reason == v1.SourceRefused, reason == v1.SourceNoImage,
		IsUndecided(st, wanted) && wanted.Number == st.Applied.Number && st.Applied.Partial:
		r.tx.Warn(r.policy.source, reason, "%s", is.Message)
	case r.status.FailureOf(wanted) == nil: // a failure has an event of its own
		r.tx.Event(r.policy.source, reason, "%s", is.Message)
	}
	st.Observed, st.Conditions = wanted.Number, st.Conditions.With(is, r.tx.Now())
}

// IsUndecided reports whether a revision has at most been reported as waiting.
func IsUndecided(st *v1.SetStatus, v v1.SetVersion) bool {
	reason := st.Conditions.Find(v1.ConditionApplied).Reason
	return st.Observed != v.Number || reason == v1.SourcePending || reason == v1.SourceNoImage
}

func retryNote(retry *v1.Retry) string {
	if retry == nil || retry.Message == "" {
		return ""
	}
	return "; this is " + retry.Message
}

// remarks returns what people should know about the files of a revision.
func remarks(f v1.SetFiles) (text string) {
	if len(f.Skipped) > 0 {
		text = "; skipped files that are not manifests: " + strings.Join(f.Skipped, ", ")
	}
	for _, w := range f.Warnings {
		text += "\nwarning: " + w
	}
	return text
}

// maxMessage limits the length of errors in the status, since a revision may contain many mistakes.
const maxMessage = 4096

func short(text string) string {
	if len(text) > maxMessage {
		return strings.ToValidUTF8(text[:maxMessage], "") + " ..."
	}
	return text
}

// maxFailed is the number of failed revisions that are remembered.
const maxFailed = 5

// fail records that a revision has failed.
func (r *run) fail(v v1.SetVersion, reason, message string) {
	addFailure(r.status, v1.SetFailure{Version: v, Reason: reason, Message: short(message), Problem: short(message)})
	r.tx.Warn(r.policy.source, reason, "%s", short(message))
}

func addFailure(st *v1.SetStatus, f v1.SetFailure) {
	st.Failed = slices.DeleteFunc(st.Failed, func(was v1.SetFailure) bool { return was.Version.Same(f.Version) })
	if len(lastFailures(st)) == maxFailed { // the oldest is that of the wanted revision, which would be applied again
		st.Failed = st.Failed[1:]
	}
	st.Failed = slices.Insert(st.Failed[:min(len(st.Failed), maxFailed-1)], 0, f)
}

// followTrial follows the trial of the applied revision, and reports whether there is none any more.
func (r *run) followTrial() bool {
	st, wanted := r.status, r.set.Spec.Wanted
	t, ok := control.Get[v1.Trial](r.tx, st.Trial)
	switch {
	case st.Trial == "":
		return true
	case ok && t.Status.Phase == "" && wanted.Number != 0 && wanted.Name != st.Applied.Name:
		r.report(v1.SourceUnconfirmed, fmt.Sprintf("%s: waits until %s is confirmed: warrenctl confirm %s", describe(wanted), st.Applied.Title, st.Trial))
		return false
	case ok && t.Status.Phase == "":
		r.report(v1.SourceUnconfirmed, fmt.Sprintf("%s: runs, and will be rolled back in %s unless it is confirmed: warrenctl confirm %s",
			describe(st.Applied), t.Spec.Within, st.Trial))
		return false
	case ok && t.Status.Phase == v1.TrialTakenBack:
		r.fail(st.Applied, v1.SourceUnconfirmed, fmt.Sprintf("%s: rolled back: %s", st.Applied.Title, t.Status.Message))
	default:
		st.Previous, st.AppliedAt = nil, r.tx.Now()
	}
	st.Trial = ""
	return true
}

// collect deletes the manifests that no revision has. Those with a number above the wanted one are still being written.
func (r *run) collect() {
	used := map[string]bool{}
	for _, v := range v1.SetVersions(r.set) {
		used[v.Content] = true
	}
	for _, part := range control.Where[v1.SetRevision](r.tx, v1.BySet, r.set.Metadata.Name) {
		if used[part.Spec.Content] || part.Spec.Number > r.set.Spec.Wanted.Number {
			continue
		}
		if r.tx.Room() == 0 {
			r.tx.Requeue() // the rest with the next commit
			return
		}
		r.tx.Delete(part)
	}
}

// wake asks for another run, at once if the time has already passed.
func (r *run) wake(after time.Duration) {
	if after <= 0 {
		r.tx.Requeue()
	}
	r.tx.RequeueAfter(after)
}
