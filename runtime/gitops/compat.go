package gitops

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/gitops"
	"warren.io/warren/runtime/git"
	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/sets"
)

// source returns the source of a repository's set. A new set begins with what the GitSource says of its past, as release 0.2 has kept it.
func (r *Repositories) source(ctx context.Context, s *v1.GitSource) (sets.Source, error) {
	from, was := sets.Source{Set: v1.GitSetPrefix + s.Metadata.Name, Owner: s}, &s.Status
	applied := s.Metadata.Annotations[v1.AnnotationAppliedRevision]
	if set, err := r.Sets.Get(ctx, from.Set); applied == "" || err == nil && set.Spec.Wanted.Number != 0 {
		return from, nil
	}
	st := &from.Earlier
	commit := git.Commit{Hash: gitops.CommitOf(applied), Author: was.Author, Subject: was.Subject, Signer: was.Signer, Version: was.Version}
	st.Applied, st.AppliedAt, st.Good = versionOf(s, commit, applied), was.AppliedAt, nameOnly(was.Healthy)
	since, _, _ := strings.Cut(s.Metadata.Annotations[v1.AnnotationBeforeRevision], " ")
	st.Since, _ = strconv.ParseInt(since, 10, 64) // 0 if there is none
	if healthy := was.Conditions.Find(v1.ConditionHealthy); was.Healthy == applied && healthy.Reason != "" {
		st.Conditions = st.Conditions.With(healthy, healthy.TransitionTime)
	}
	for _, f := range was.Failed {
		st.Failed = append(st.Failed, v1.SetFailure{Version: nameOnly(f.Revision), Reason: f.Reason, Message: f.Message})
	}
	trials, err := manifest.ListKinds(ctx, r.Sets.Store, v1.TrialKind.Name)
	for _, o := range trials {
		if t, ok := o.(*v1.Trial); ok && manifest.TrialSet(t) == from.Set && t.Metadata.Annotations[sets.TrialOf] == applied &&
			t.Metadata.UID > s.Metadata.UID && (t.Status.Phase == "" || t.Status.Phase == v1.TrialTakenBack && t.Status.Ended.After(was.AppliedAt)) {
			previous := nameOnly(t.Metadata.Annotations[sets.TrialAfter])
			st.Trial, st.Previous = t.Metadata.Name, &previous
		}
	}
	return from, err
}

// nameOnly returns a revision whose manifests are not in the store.
func nameOnly(revision string) v1.SetVersion {
	if revision == "" {
		return v1.SetVersion{}
	}
	return v1.SetVersion{Name: revision, Title: "commit " + v1.ShortCommit(gitops.CommitOf(revision))}
}

// checkOldLeader refuses a commit of which a leader of release 0.2 would prune a part. It refuses all other commits that it cannot read.
func (r *Repositories) checkOldLeader(ctx context.Context, read *loader.Result) error {
	if read.Misread == "" {
		return nil
	}
	supported, err := r.Sets.IsSupported(ctx)
	if err == nil && !supported {
		err = fmt.Errorf("%s: a manager runs release 0.2, which would ignore this link; give it a name without a dot, or upgrade", read.Misread)
	}
	return err
}
