package gitops

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/gitops"
	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/addons/gitops/sets"
)

// setSource returns the source of a repository's set. If that is missing, it begins with what the GitSource reports.
func setSource(s *v1.GitSource) sets.Source {
	from, was := sets.Source{Set: v1.GitSetPrefix + s.Metadata.Name, Owner: s}, &s.Status
	if was.Revision == "" {
		return from
	}
	st := &from.Earlier
	commit := git.Commit{
		Hash:   gitops.CommitOf(was.Revision),
		Author: was.Author, Subject: was.Subject, Signer: was.Signer, Version: was.Version,
	}
	st.Applied, st.AppliedAt, st.Good = versionOf(s, commit, was.Revision), was.AppliedAt, nameOnly(was.Healthy)
	if healthy := was.Conditions.Find(v1.ConditionHealthy); was.Healthy == was.Revision && healthy.Reason != "" {
		st.Conditions = st.Conditions.With(healthy, healthy.TransitionTime)
	}
	for _, f := range was.Failed {
		st.Failed = append(st.Failed, v1.SetFailure{Version: nameOnly(f.Revision), Reason: f.Reason, Message: f.Message})
	}
	return from
}

// nameOnly returns a revision whose manifests are not in the store.
func nameOnly(revision string) v1.SetVersion {
	if revision == "" {
		return v1.SetVersion{}
	}
	return v1.SetVersion{Name: revision, Title: "commit " + v1.ShortCommit(gitops.CommitOf(revision))}
}
