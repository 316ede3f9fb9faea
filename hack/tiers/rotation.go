package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// turn is a part of what does not fit into each run of CI: either some end-to-end tests, or a step.
type turn struct {
	name  string
	tests []*test
	step  func(context.Context)
}

const (
	// testsPerTurn keeps the slots busy, and few programs have to be linked for tests that will not run.
	testsPerTurn = 10
	seedsPerTurn = 40
	// overtime is how long after the cutoff a test or step of the rotation may go on.
	overtime = 6 * time.Minute
)

// shortSoaks make the longest tests fit into a turn. Those with random steps draw new ones each time.
var shortSoaks = []string{"STEPS=8", "WARREN_FAILOVER_ROUNDS=4", "WARREN_LINEAR=2m"}

// rotate fills the time until the cutoff with the extra and long tests, the mutants and new seeds of the simulation.
func (r *runner) rotate(ctx context.Context) {
	commit, err := commitNumber(ctx)
	if err != nil {
		r.report.add(&r.report.failure, "cannot order the rotation by the commit: "+err.Error())
		return
	}
	for _, t := range r.turns(commit) {
		switch {
		case t.step == nil && r.isPastCutoff():
			r.report.leftOut(t.tests, outOfTime)
		case t.step == nil:
			if slices.ContainsFunc(t.tests, func(x *test) bool { return x.long && x.pkg == "e2e/demo" }) {
				r.demoMachine(ctx)
			}
			r.endToEnd(ctx, t.name, t.tests, shortened)
		case r.hasTimeFor(t.name):
			limited, cancel := r.untilOvertime(ctx)
			t.step(limited)
			cancel()
		}
	}
}

// turns returns the rotation in the order for a commit. Each test and step is the first for some commits.
func (r *runner) turns(commit int) []turn {
	rotating := r.tests.endToEnd((*test).rotates)
	all := make([]turn, len(rotating)/testsPerTurn+1)
	var alone []*test
	for i, t := range rotating {
		if t.alone { // in a turn with others it would always be last
			alone = append(alone, t)
			continue
		}
		all[i%len(all)].tests = append(all[i%len(all)].tests, t) // so that each turn has many subjects
	}
	all = append(all, turn{tests: alone})
	for i := range all {
		all[i].name = fmt.Sprintf("extra and long tests, part %d of %d", i+1, len(all))
	}
	mutants := turn{name: "mutants", step: r.mutants}
	seeds := turn{name: fmt.Sprintf("the simulation from seed %d", commit)}
	seeds.step = func(ctx context.Context) {
		env := []string{fmt.Sprint("FIRST_SEED=", commit), fmt.Sprint("SEEDS=", seedsPerTurn)}
		r.step(ctx, seeds.name, command{env: env, args: []string{"go", "test", "-vet=off", "-run", "^TestSeeds$", simulation}})
	}
	all = append(slices.Insert(all, len(all)/2, seeds), mutants)
	for i := range all {
		all[i].tests = rotated(all[i].tests, commit/len(all))
	}
	return rotated(all, commit)
}

func (t *test) rotates() bool { return t.extra || t.long }

func rotated[T any](all []T, by int) []T {
	by %= max(len(all), 1)
	return slices.Concat(all[by:], all[:by])
}

// commitNumber returns the beginning of the commit's hash. A shallow clone could not count the commits.
func commitNumber(ctx context.Context) (int, error) {
	out, err := exec.CommandContext(ctx, "git", "rev-parse", "HEAD").Output()
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(fmt.Sprintf("%.7s", strings.TrimSpace(string(out))), 16, 32)
	return int(n), err
}

// untilOvertime returns a context that ends when the rotation has to.
func (r *runner) untilOvertime(ctx context.Context) (context.Context, context.CancelFunc) {
	if r.cutoff.IsZero() {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, r.cutoff.Add(overtime))
}

// ranOutOfTime reports whether a context of untilOvertime has stopped its work.
func ranOutOfTime(ctx context.Context) bool { return errors.Is(ctx.Err(), context.DeadlineExceeded) }
