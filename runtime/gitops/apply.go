package gitops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/git"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// manifests are the manifests of a revision.
type manifests struct {
	of      revision
	objects []meta.Object
	err     error
}

// maxObjects is the maximum number of objects in a repository, since they are applied by a single commit.
const maxObjects = store.MaxUserOps

// substitutes returns the values for variables in the manifests.
func (f *Follower) substitutes(ctx context.Context, s *v1.GitSource) (values map[string]string, err error) {
	for _, name := range s.Spec.Substitute {
		v, err := f.values(ctx, v1.ConfigKind.Name, name)
		if err != nil {
			return nil, fmt.Errorf("substitute: %w", err)
		}
		if values == nil {
			values = map[string]string{}
		}
		for key, value := range v {
			values[key] = string(value)
		}
	}
	return values, nil
}

// read reads the manifests of a revision. Its errors name files as in the repository.
func (x *source) read(c git.Checkout, rev revision, values map[string]string) ([]meta.Object, error) {
	if x.seen.of == rev { // errors do not change either
		return x.seen.objects, x.seen.err
	}
	dir := c.ManifestDir(rev.commit)
	docs, err := manifest.Reader{Recursive: true, Values: values, Most: maxObjects}.Read(dir)
	if err != nil {
		err = errors.New(strings.ReplaceAll(strings.ReplaceAll(err.Error(), dir+"/", strings.TrimLeft(rev.path+"/", "/")), dir, "the directory"))
	}
	x.seen = manifests{rev, manifest.Objects(docs), err}
	return x.seen.objects, err
}

// checkOwnPath rejects a commit that sets the path of its own GitSource to a missing directory: no later commit could repair that.
func (x *source) checkOwnPath(ctx context.Context, s *v1.GitSource, c git.Commit, objects []meta.Object) error {
	for _, o := range objects {
		to, ok := o.(*v1.GitSource)
		if !ok || to.Metadata.Name != x.name || to.Spec.URL != s.Spec.URL || to.Spec.Ref != s.Spec.Ref {
			continue
		}
		if _, err := x.of.ensure(ctx, s, x.checkout(s, to.Spec.Path), c.Hash); err != nil {
			return fmt.Errorf("gitsource %s: spec.path: %w", x.name, err)
		}
	}
	return nil
}

// apply applies a revision as a whole. The same commit records the revision.
func (x *source) apply(ctx context.Context, s *v1.GitSource, c git.Commit, rev revision, objects []meta.Object, o manifest.Options) (manifest.Plan, error) {
	if now, err := x.of.Store.Get(ctx, x.key()); err != nil || inputsOf(now.(*v1.GitSource)) != inputsOf(s) {
		return manifest.Plan{}, errors.Join(err, fmt.Errorf("%s: %w", x.key(), store.ErrConflict)) // somebody has changed the source meanwhile
	}
	ctx = store.WithAuthor(ctx, fmt.Sprintf("gitsource %s, commit %s of %s", x.name, v1.ShortCommit(c.Hash), c.Author))
	marks := map[string]string{v1.AnnotationAppliedRevision: rev.String()}
	maps.Copy(marks, o.Note.Annotations)
	o.Set, o.Note = setOf(x.name), manifest.Note{Key: x.key(), Annotations: marks}
	o.KeepData = true
	o.Inherits = func(set string) bool { return x.of.isOrphaned(ctx, set) }
	plan, err := manifest.Apply(ctx, x.of.UserStore, objects, o)
	if errors.Is(err, manifest.ErrPruneTooMuch) {
		return plan, fmt.Errorf("%w; if it shall be so: warrenctl gitops sync %s --force", err, x.name)
	}
	if err == nil && plan.Changes() > 0 {
		x.of.Log.Info("manifests applied", "source", x.name, "commit", c.Hash, "changes", plan.Changes())
	}
	return plan, err
}

// correctDrift reverts manual changes to the objects of the last good commit, even if the server cannot be reached.
func (x *source) correctDrift(ctx context.Context, s *v1.GitSource, st *v1.GitSourceStatus, values map[string]string) {
	o, err := x.of.Store.Get(ctx, x.key()) // a trial may have begun
	if err != nil {
		return
	}
	rev := appliedRevision(o.(*v1.GitSource))
	c := x.checkout(s, rev.path)
	if t, err := x.trial(ctx, o.(*v1.GitSource)); err != nil || t != nil && t.Status.Phase != v1.TrialConfirmed || rev.commit == "" || revisionOf("", s, values).values != rev.values {
		return // something has to be decided first
	}
	commit, err := x.of.ensure(ctx, s, c, rev.commit)
	if err != nil {
		return // Fetch reports the error
	}
	objects, err := x.read(c, rev, values)
	if err == nil {
		_, err = x.apply(ctx, s, commit, rev, objects, manifest.Options{})
	}
	switch {
	case err == nil && st.Revision != rev.String(): // another leader rolled back and did not record it
		st.Revision, st.AppliedAt = rev.String(), time.Now().UTC()
		fallthrough
	case err == nil && st.Applied == rev.commit && commit.Author != "":
		st.Applied, st.Objects, st.Author, st.Subject = rev.commit, len(objects), commit.Author, commit.Subject
	case err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrConflict):
		x.of.Log.Error(err, "what the last good commit says cannot be kept", "source", x.name, "commit", rev.commit)
	}
}

// Limits of the result of a comparison.
const (
	maxLines = 200
	maxLine  = 200
)

// compare returns what the repository would change.
func (x *source) compare(ctx context.Context, s *v1.GitSource, rev revision, values map[string]string, err error) (lines []string) {
	var objects []meta.Object
	if err == nil {
		objects, err = x.read(x.checkout(s, rev.path), rev, values)
	}
	var plan manifest.Plan
	if err == nil {
		plan, err = manifest.Compare(ctx, x.of.UserStore, objects, manifest.Options{Set: setOf(x.name), Prune: s.Spec.Prune, Guard: manifest.GuardNone,
			Inherits: func(set string) bool { return x.of.isOrphaned(ctx, set) }})
	}
	if err != nil {
		return []string{"! " + err.Error()}
	}
	signs := map[manifest.Action]string{manifest.Created: "+", manifest.Deleted: "-", manifest.Configured: "~"}
	for _, step := range plan.Steps {
		if signs[step.Action] == "" {
			continue
		}
		lines = append(lines, fmt.Sprintf("%s %s/%s", signs[step.Action], strings.ToLower(step.Key.Kind), step.Key.Name))
		for _, f := range step.Fields {
			line := fmt.Sprintf("    %s  %s -> %s", f.Path, cmp.Or(f.From, "-"), cmp.Or(f.To, "-"))
			lines = append(lines, strings.ToValidUTF8(line[:min(len(line), maxLine)], ""))
		}
	}
	if more := len(lines) - maxLines; more > 0 {
		lines = append(lines[:maxLines], fmt.Sprintf("and %d more lines", more))
	}
	return lines
}

// ownPort matches the local port in errors of connections, which changes each time.
var ownPort = regexp.MustCompile(`:\d+->`)

// isApplied is the condition of a source that is up to date.
var isApplied = meta.Condition{Type: v1.ConditionApplied, Status: meta.True, Reason: applied, Message: "the cluster has what the repository has"}

// isHealthy is the condition of a source whose services run.
var isHealthy = meta.Condition{Type: v1.ConditionHealthy, Status: meta.True, Reason: "Running", Message: "all services run"}

// report updates the status, and records an event if the reason has changed.
func (x *source) report(ctx context.Context, s *v1.GitSource, out outcome) {
	st, wrong := out.status, out.err
	is := isApplied
	if wrong != nil {
		is.Status, is.Reason, is.Message = meta.False, out.reason, short(ownPort.ReplaceAllString(wrong.Error(), "->"))
		if st.Wanted != "" && out.reason == refused {
			is.Message = "commit " + v1.ShortCommit(st.Wanted) + ": " + is.Message
		}
	}
	was := s.Status.Conditions.Find(v1.ConditionApplied)
	x.write(ctx, s, func(now *v1.GitSource) {
		st.Conditions, st.Compared, st.Changes = now.Status.Conditions.With(is, time.Now().UTC()), now.Status.Compared, now.Status.Changes
		now.Status = st
	})
	message := is.Message
	switch {
	case wrong == nil && s.Status.Applied == st.Applied:
		return
	case wrong == nil:
		message = fmt.Sprintf("commit %s of %s: %s", v1.ShortCommit(st.Applied), st.Author, st.Subject)
	case was.Reason == is.Reason && was.Message == is.Message:
		return
	}
	x.of.Record(ctx, control.Event{About: x.key(), Warning: out.reason == refused || out.reason == unreachable, Reason: out.reason, Message: message})
}

// maxMessage limits the length of errors in the status, since a repository may contain many mistakes.
const maxMessage = 4096

func short(text string) string {
	if len(text) > maxMessage {
		return strings.ToValidUTF8(text[:maxMessage], "") + " ..."
	}
	return text
}

// write updates the status, unless the source was replaced. more is part of the same commit.
func (x *source) write(ctx context.Context, s *v1.GitSource, change func(*v1.GitSource), more ...store.Op) bool {
	for try := 0; ; try++ {
		o, err := x.of.Store.Get(ctx, x.key())
		if err != nil || o.Meta().UID != s.Metadata.UID {
			return false
		}
		now := o.Clone().(*v1.GitSource)
		if change(now); reflect.DeepEqual(o, now) && len(more) == 0 {
			return true
		}
		_, err = x.of.Store.Commit(ctx, append(more, store.UpdateOp(now))...)
		if err == nil {
			return true
		}
		if !errors.Is(err, store.ErrConflict) || try == 5 {
			if ctx.Err() == nil {
				x.of.Log.Error(err, "the status of a repository cannot be written", "source", x.name)
			}
			return false
		}
	}
}

// before is the state when the last good revision was replaced.
type before struct {
	until store.Revision // younger objects are removed by a rollback
	ill   []string       // services that did not run, see generation
}

// String returns the value of AnnotationBeforeRevision.
func (b before) String() string {
	return strings.Join(append([]string{strconv.FormatInt(int64(b.until), 10)}, b.ill...), " ")
}

func beforeOf(s *v1.GitSource) (b before) {
	words := strings.Fields(s.Metadata.Annotations[v1.AnnotationBeforeRevision])
	if len(words) == 0 {
		return b
	}
	until, _ := strconv.ParseInt(words[0], 10, 64) // written by String
	return before{store.Revision(until), words[1:]}
}

// stateBefore returns the state before a new revision. If the current revision is not good yet, it is the state before that one.
func (x *source) stateBefore(ctx context.Context, s *v1.GitSource) (before, error) {
	if appliedRevision(s).String() != s.Status.Healthy {
		return beforeOf(s), nil
	}
	ill, _, rev, err := x.unhealthyServices(ctx)
	b := before{until: rev}
	for _, service := range ill {
		b.ill = append(b.ill, generation(service))
	}
	slices.Sort(b.ill)
	return b, err
}

// generation identifies a version of a service: NAME@GENERATION.
func generation(s *v1.Service) string {
	return fmt.Sprintf("%s@%d", s.Metadata.Name, s.Metadata.Generation)
}
