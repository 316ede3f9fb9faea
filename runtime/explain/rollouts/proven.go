package rollouts

import (
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// FatalCrashes is the number of crashes that fails a probation. Each earlier one makes it start over.
const FatalCrashes = 3

// LongestProbation returns how long the probation of a service can take.
func LongestProbation(s *v1.Service) time.Duration {
	return FatalCrashes * time.Duration(*s.Spec.EffectiveUpdate().Monitor)
}

// proof is what a Judge has first seen of a probation.
type proof struct {
	templates map[meta.Key]string // of services
	restarts  map[meta.Key]int    // of tasks
}

// RequireProof makes the judge wait for the end of the probation.
func (j *Judge) RequireProof() {
	j.proof = &proof{templates: map[meta.Key]string{}, restarts: map[meta.Key]int{}}
}

// isJudgedByCluster reports whether the leader keeps a probation for the change of a service. It has none for a new
// Service or a reloaded file, and fails none with failureAction Continue, so the judge watches these by itself.
func (j *Judge) isJudgedByCluster(s *v1.Service) bool {
	r := s.Status.Rollout
	_, isReloaded := j.expect.reloaded[s.Key()]
	canFail := s.Spec.EffectiveUpdate().FailureAction != v1.Continue
	return canFail && r != nil && r.Revision > 0 && r.Template == v1.WantedTemplate(s) && !isReloaded
}

// AwaitsProbation reports whether only its probation keeps the wait for a service from ending.
func (j *Judge) AwaitsProbation(s *v1.Service) bool {
	if j.proof == nil || s.Status.Desired == 0 || j.assess(s).Health != health.Healthy {
		return false
	}
	r := s.Status.Rollout
	return r != nil && (policy.IsOnProbation(s) || r.Phase != v1.RolloutComplete) || j.remainingTrial(s) > 0
}

// LongestProbation returns how long the wait may see no progress because of a probation.
func (j *Judge) LongestProbation() (longest time.Duration) {
	for _, key := range j.Keys {
		if o, ok := j.snapshot.Get(key); ok && j.proof != nil {
			longest = max(longest, LongestProbation(o.(*v1.Service)))
		}
	}
	return longest
}

// disproved returns the failures of a probation that the rollout of a service does not show.
func (j *Judge) disproved(s *v1.Service) *Failure {
	if j.proof == nil || !j.IsObserved(s) {
		return nil
	}
	failure := func(problem string) *Failure {
		return &Failure{Service: s.Key(), Message: refName(s.Key()) + " is not proven: " + problem, Cause: s.Key()}
	}
	if was := j.proof.templates[s.Key()]; was != "" && was != v1.WantedTemplate(s) {
		return failure("its revision was rolled back or replaced")
	}
	j.proof.templates[s.Key()] = v1.WantedTemplate(s)
	if j.isJudgedByCluster(s) {
		return nil
	}
	for _, t := range j.TasksOf(s.Metadata.Name) {
		switch before, seen := j.proof.restarts[t.Key()]; {
		case t.Spec.TemplateHash != v1.WantedTemplate(s): // the change may be the cure for its crashes
		case !seen && t.Status.Ready:
			j.proof.restarts[t.Key()] = t.Status.Restarts
		case seen && t.Status.Restarts-before >= FatalCrashes:
			return failure(fmt.Sprintf("%s has restarted %d times", t.Metadata.Name, t.Status.Restarts-before))
		}
	}
	return nil
}
