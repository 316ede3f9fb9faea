package rollouts

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// Deployment is a revision of a GitSource, a Bundle or a Set that somebody waits for.
type Deployment struct {
	Source meta.Key
	// Revision is the number of the bundle. For a repository it is the first commit that is reported once Requested holds.
	Revision  string
	Requested func(meta.Object) bool
	// Proven makes the wait last until the probation is over.
	Proven bool

	uid int64
}

// SetOf returns the key of the set of a GitSource, a Bundle or a Set.
func SetOf(source meta.Key) (set meta.Key, ok bool) {
	prefix, ok := map[string]string{
		v1.GitSourceKind.Name: v1.GitSetPrefix, v1.BundleKind.Name: v1.BundleSetPrefix, v1.SetKind.Name: "",
	}[source.Kind]
	return meta.Key{Kind: v1.SetKind.Name, Name: prefix + source.Name}, ok
}

func (d *Deployment) title(revision string) string {
	if d.Source.Kind == v1.BundleKind.Name {
		return "bundle " + revision
	}
	if d.Source.Kind == v1.SetKind.Name {
		return "revision " + revision
	}
	return "commit " + v1.ShortCommit(revision)
}

func (d *Deployment) goal() string {
	if d.Proven {
		return "proven"
	}
	return "healthy"
}

// Assess is Healthy or Failing when the wait is over. Until then, its message is empty if there is no news.
func (d *Deployment) Assess(in health.Input) health.Assessment {
	o, _ := in.Snapshot.Get(d.Source)
	if o == nil || d.uid != 0 && d.uid != o.Meta().UID {
		return failing("it was deleted")
	}
	d.uid = o.Meta().UID
	state, _ := health.StateOfSource(in, o)
	git, isGit := o.(*v1.GitSource)
	isSuspended := isGit && v1.IsSuspended(git)
	switch {
	case d.Requested != nil && !d.Requested(o):
		return progressing("")
	case isSuspended && !revisionRuns(state):
		return failing("it was suspended")
	case state.Applied.Status == "":
		return progressing("")
	case state.Revision == "" && d.Revision != "": // a later fetch or another bundle has failed, which decides nothing
		return progressing(state.Applied.Message)
	case state.Revision != d.Revision && d.Revision != "":
		return failing(fmt.Sprintf("%s was replaced by %s before it was %s", d.title(d.Revision), d.title(state.Revision), d.goal()))
	case state.Failed:
		return health.Assessment{Health: health.Failing, Reason: state.Applied.Reason, Message: state.Applied.Message}
	}
	d.Revision = state.Revision
	switch {
	case revisionRuns(state):
		return d.assessRunning(in, state, isSuspended)
	case state.Applied.Status == meta.True:
		return progressing(d.title(d.Revision) + " is applied; " + cmp.Or(state.Healthy.Message, "the health of its services is not known yet"))
	}
	return progressing(state.Applied.Message)
}

func failing(message string) health.Assessment {
	return health.Assessment{Health: health.Failing, Message: message}
}

func progressing(message string) health.Assessment {
	return health.Assessment{Health: health.Progressing, Message: message}
}

// revisionRuns reports whether all of a revision serves. What a member would lack at its next start is no reason to wait.
func revisionRuns(state v1.SourceState) bool {
	return state.Healthy.Status == meta.True || state.Healthy.Reason == health.ReasonRequirementMissing
}

// assessRunning is Healthy unless the revision has yet to be proven.
func (d *Deployment) assessRunning(in health.Input, state v1.SourceState, isSuspended bool) health.Assessment {
	title := d.title(d.Revision)
	switch probation, err := d.probation(in); {
	case err != nil:
		return failing(title + " is not proven: " + err.Error())
	case probation != "" && isSuspended:
		return failing(title + " is not proven: its source was suspended")
	case probation != "":
		return progressing(title + " is healthy, and " + probation)
	case state.Healthy.Status != meta.True:
		return health.Assessment{Message: title + " runs"}
	}
	return health.Assessment{Message: title + " is " + d.goal()}
}

// services returns those of the source.
func (d *Deployment) services(in health.Input) (all []*v1.Service) {
	set, _ := SetOf(d.Source)
	in.Snapshot.Each(v1.ServiceKind.Name, func(o meta.Object) bool {
		if o.Meta().Labels[v1.SetLabel] == set.Name && o.Meta().Deleted.IsZero() {
			all = append(all, o.(*v1.Service))
		}
		return true
	})
	return all
}

// LongestProbation returns how long the wait may see no progress because of a probation.
func (d *Deployment) LongestProbation(in health.Input) (longest time.Duration) {
	if d.Proven {
		for _, s := range d.services(in) {
			longest = max(longest, LongestProbation(s))
		}
	}
	return longest
}

// hasOnlyImages reports whether the revision is a bundle that its set has never got.
func (d *Deployment) hasOnlyImages(set *v1.Set) bool {
	return d.Source.Kind == v1.BundleKind.Name && set.Spec.Wanted.Name != d.Revision
}

// probation describes the probation of a healthy revision. It returns "" if that is over, or nobody waits for it.
func (d *Deployment) probation(in health.Input) (string, error) {
	if !d.Proven {
		return "", nil
	}
	key, _ := SetOf(d.Source)
	o, _ := in.Snapshot.Get(key)
	set, ok := o.(*v1.Set)
	if !ok {
		return "", errors.New("the cluster has no record of its probation")
	}
	if d.hasOnlyImages(set) {
		return "", errors.New("it has only images, and so no probation")
	}
	isCurrent := strings.HasPrefix(set.Status.Applied.Name, d.Revision) && revisionRuns(v1.StateOfSet(set))
	runs := !isCurrent || len(set.Status.Changed) > 0
	for _, s := range d.services(in) { // the set does not judge what an earlier rollback has kept
		switch r := s.Status.Rollout; {
		case r == nil || !isCurrent:
		case r.Failed || r.Phase == v1.RolledBack:
			outcome := "it is paused"
			if r.Phase == v1.RolledBack {
				outcome = "it was rolled back"
			}
			return "", fmt.Errorf("the update of service/%s has failed: %s; %s%s", s.Metadata.Name, r.Message, outcome, StillServes(in, s))
		case policy.IsOnProbation(s):
			runs = true
		}
	}
	if runs {
		until, _ := health.ProbationOf(set)
		return health.DescribeProbation(until), nil
	}
	for _, s := range d.services(in) {
		if err := ignoredCrashes(in, s); err != nil {
			return "", err
		}
	}
	return "", nil
}

// ignoredCrashes returns an error if a task keeps crashing, which fails no probation with failureAction Continue.
func ignoredCrashes(in health.Input, s *v1.Service) (err error) {
	how := s.Spec.EffectiveUpdate()
	if how.FailureAction != v1.Continue {
		return nil
	}
	in.Snapshot.Where(v1.TaskKind.Name, v1.ByService, s.Metadata.Name, func(o meta.Object) {
		t := o.(*v1.Task)
		st := &t.Status
		crashedLately := st.ExitCode != nil && *st.ExitCode != 0 && in.Now.Sub(st.StartedAt) < time.Duration(*how.Monitor)
		if t.Spec.TemplateHash == v1.WantedTemplate(s) && crashedLately && st.Restarts >= FatalCrashes {
			err = fmt.Errorf("%s has restarted %d times", t.Metadata.Name, st.Restarts)
		}
	})
	return err
}
