package rollout

import (
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/why"
)

// proof is what a Waiter with --proven has first seen.
type proof struct {
	templates map[meta.Key]string // of services
	restarts  map[meta.Key]int    // of tasks
}

// Proving makes the waiter wait for the end of the probation, if proven is set.
func (w *Waiter) Proving(proven bool) *Waiter {
	if proven {
		w.proof = &proof{templates: map[meta.Key]string{}, restarts: map[meta.Key]int{}}
	}
	return w
}

// isJudgedByCluster reports whether the leader keeps a probation for the change of a service. It has none for a new
// service or a reloaded file, and fails none with failureAction Continue, so the waiter watches these by itself.
func (w *Waiter) isJudgedByCluster(s *v1.Service) bool {
	r := s.Status.Rollout
	_, isReloaded := w.expect.reloaded[s.Key()]
	canFail := s.Spec.EffectiveUpdate().FailureAction != v1.Continue
	return canFail && r != nil && r.Revision > 0 && r.Template == v1.WantedTemplate(s) && !isReloaded
}

// awaitsProbation reports whether only its probation keeps the wait for a service from ending.
func (w *Waiter) awaitsProbation(s *v1.Service) bool {
	if w.proof == nil || s.Status.Desired == 0 || w.assess(s).Health != why.Healthy {
		return false
	}
	r := s.Status.Rollout
	return r != nil && (why.IsOnProbation(s) || r.Phase != v1.RolloutComplete) || w.remainingTrial(s) > 0
}

// longestProbation returns how long the wait may see no progress because of a probation.
func (w *Waiter) longestProbation() (longest time.Duration) {
	for _, key := range w.Keys {
		if o, ok := w.snapshot.Get(key); ok && w.proof != nil {
			longest = max(longest, resource.LongestProbation(o.(*v1.Service)))
		}
	}
	return longest
}

// disproved returns an error for the failures of a probation that the rollout of a service does not show.
func (w *Waiter) disproved(s *v1.Service) error {
	if w.proof == nil || !w.isObserved(s) {
		return nil
	}
	failure := func(problem string) error {
		err := fmt.Errorf("%s is not proven: %s", ctl.RefName(s.Kind, s.Metadata.Name), problem)
		return &ctl.ExitError{Err: err, Code: ctl.CodeNegative, Hint: resource.WhyHint(s.Key())}
	}
	if was := w.proof.templates[s.Key()]; was != "" && was != v1.WantedTemplate(s) {
		return failure("its revision was rolled back or replaced")
	}
	w.proof.templates[s.Key()] = v1.WantedTemplate(s)
	if w.isJudgedByCluster(s) {
		return nil
	}
	for _, t := range w.tasksOf(s.Metadata.Name) {
		switch before, seen := w.proof.restarts[t.Key()]; {
		case t.Spec.TemplateHash != v1.WantedTemplate(s): // the change may be the cure for its crashes
		case !seen && t.Status.Ready:
			w.proof.restarts[t.Key()] = t.Status.Restarts
		case seen && t.Status.Restarts-before >= resource.FatalCrashes:
			return failure(fmt.Sprintf("%s has restarted %d times", t.Metadata.Name, t.Status.Restarts-before))
		}
	}
	return nil
}

// waitProven is the verb wait with --proven.
func waitProven(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key) error {
	var sources []*resource.Deployment
	for _, key := range keys {
		if _, isSource := resource.SetOf(key); isSource {
			sources = append(sources, &resource.Deployment{Source: key, Proven: true})
		} else if key.Kind != v1.ServiceKind.Name {
			return ctl.Usagef("a %s has no probation; use a service, gitsource, bundle or set", strings.ToLower(key.Kind))
		}
		if _, err := s.Get(c.Context, key); err != nil {
			return ctl.ObjectError(key, err)
		}
	}
	switch len(sources) {
	case 0:
		return awaitRollouts(p, c, s, keys)
	case len(keys):
		return resource.AwaitDeployments(p, c.Context, s, ctl.TimeoutOf(c), sources...)
	}
	return ctl.Usagef("--proven waits either for services or for their sources; use two commands")
}
