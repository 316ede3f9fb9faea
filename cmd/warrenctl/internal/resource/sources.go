package resource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/policy/health"
)

// Remarks returns the lines in which the condition Applied of a source lists the files that are passed over, and its warnings.
func Remarks(applied meta.Condition) []string {
	if applied.Status != meta.True {
		return nil
	}
	lines := ctl.Lines(applied.Message)
	if _, skipped, ok := strings.Cut(lines[0], "; "); ok {
		lines[0] = skipped
		return lines
	}
	return lines[1:]
}

// KindsToWatch returns the names of the kinds that tell the state of objects.
func KindsToWatch(keys []meta.Key) []string {
	kinds := ctl.Collect(KindsOf(keys), NameOfKind)
	sources := []string{v1.GitSourceKind.Name, v1.BundleKind.Name, v1.SetKind.Name}
	if slices.ContainsFunc(kinds, func(kind string) bool { return slices.Contains(sources, kind) }) {
		kinds = append(kinds, ctl.Collect(health.Kinds(), NameOfKind)...) // for their members
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// Deployment is the state of the wait for a revision.
type Deployment struct {
	rollouts.Deployment

	progress string
	ended    bool
	err      error
	// mayLackGrant is set if a commit of a limited source was refused.
	mayLackGrant bool
}

// AwaitDeployments waits until each revision is healthy or has failed, and prints which.
func AwaitDeployments(p *ctl.Program, ctx context.Context, s *client.Store, most ctl.Timeout, all ...*Deployment) error {
	timed, further, cancel := most.Extensible(ctx)
	var pause time.Duration
	defer cancel()
	seen := map[string]bool{} // a crash loop repeats its lines, which is no progress
	kinds := KindsToWatch(ctl.Collect(all, func(d *Deployment) meta.Key { return d.Source }))
	err := WatchInput(p, timed, s.Only(kinds...), func(in health.Input) error {
		for _, d := range all {
			if was := d.progress; !d.ended && d.look(p, in) && d.progress != was {
				p.Note("%s: %s", d.ref(), d.progress)
				if line := d.ref() + d.progress; !seen[line] {
					seen[line] = true
					pause = max(pause, d.LongestProbation(in))
					further(pause)
				}
			}
		}
		if slices.ContainsFunc(all, func(d *Deployment) bool { return !d.ended }) {
			return nil
		}
		return ErrDone
	})
	if !errors.Is(err, ErrDone) && !ctl.TimedOut(ctx, timed, err) {
		return err
	}
	result := &ctl.ExitError{Code: ctl.CodeTimeout}
	for _, d := range all {
		if d.err != nil {
			result.Code = ctl.CodeNegative
		} else if !d.ended {
			d.err = fmt.Errorf("%s %s: %s", d.ref(), most, cmp.Or(d.progress, "no answer; is there a leader?"))
		}
		if d.err != nil {
			result.Err, result.Hint = errors.Join(result.Err, d.err), cmp.Or(result.Hint, WhyHint(d.Source))
		}
	}
	if result.Err == nil {
		return nil
	}
	if slices.ContainsFunc(all, func(d *Deployment) bool { return d.mayLackGrant }) { // the server's advice names it
		result.Hint = ""
	}
	return result
}

func (d *Deployment) ref() string { return ctl.RefName(d.Source.Kind, d.Source.Name) }

// look takes in the present state, and reports whether the wait goes on.
func (d *Deployment) look(p *ctl.Program, in health.Input) bool {
	a := d.Assess(in)
	o, _ := in.Snapshot.Get(d.Source)
	switch {
	case a.Health == health.Failing:
		git, isGit := o.(*v1.GitSource)
		d.mayLackGrant = isGit && git.Spec.IsLimited() && a.Reason == v1.SourceRefused
		d.ended, d.err = true, fmt.Errorf("%s: %s", d.ref(), strings.Join(ctl.Lines(a.Message), "\n"))
	case a.Health == health.Healthy:
		d.ended = true
		state, _ := health.StateOfSource(in, o)
		for _, remark := range Remarks(state.Applied) {
			p.Note("%s", remark)
		}
		p.Printf("%s: %s\n", d.ref(), a.Message)
		if state.Healthy.Status != meta.True {
			p.Note("warning: %s", ctl.Sanitize(state.Healthy.Message))
		}
	case a.Message != "":
		d.progress = ctl.Sanitize(a.Message)
	}
	return !d.ended
}
