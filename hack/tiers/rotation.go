package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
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
// The tests that recent commits affect come first.
func (r *runner) rotate(ctx context.Context) {
	commit, err := commitNumber(ctx)
	if err != nil {
		r.report.add(&r.report.failure, "cannot order the rotation by the commit: "+err.Error())
		return
	}
	affected, err := r.recentlyAffected(ctx)
	if err != nil {
		r.report.add(&r.report.failure, "cannot find the tests that recent commits affect: "+err.Error())
	}
	for _, t := range withFirst(affected, r.turns(commit)) {
		switch {
		case t.step == nil && r.isPastCutoff():
			r.report.leftOut(t.tests, outOfTime)
		case t.step == nil:
			r.soak(ctx, t.name, t.tests)
		case r.hasTimeFor(t.name):
			limited, cancel := r.untilOvertime(ctx)
			t.step(limited)
			cancel()
		}
	}
}

// soak runs tests that may be long, with shortSoaks.
func (r *runner) soak(ctx context.Context, name string, tests []*test) {
	if slices.ContainsFunc(tests, func(t *test) bool { return t.long && t.pkg == "e2e/demo" }) {
		r.demoMachine(ctx)
	}
	r.endToEnd(ctx, name, tests, shortened)
}

// recentlyAffected prints and returns the tests of the rotation that recent commits affect, the most affected first.
func (r *runner) recentlyAffected(ctx context.Context) ([]*test, error) {
	clone, since := repository("."), os.Getenv("SINCE")
	// A forge names no commit, or one that is gone, for a new branch and after a forced push.
	if _, err := clone.changedSince(ctx, since); err != nil {
		if since, err = clone.beforeRecentCommits(ctx); since == "" {
			return nil, err
		}
	}
	causes, err := r.causesSince(ctx, since)
	chosen := chooseForRotation(causes, len(r.tests.endToEnd((*test).rotates)))
	chosen.explain(r.report.out)
	return chosen.tests, err
}

// chooseForRotation returns the extra and long tests that the causes affect. It ignores a cause that affects more than
// half of all of those, since the rotation is the fairer order for them.
func chooseForRotation(causes []cause, all int) selection {
	var specific []cause
	for _, c := range causes {
		tests := slices.DeleteFunc(slices.Clone(c.tests), func(t *test) bool { return !t.rotates() })
		if len(tests) <= all/2 {
			specific = append(specific, cause{reason: c.reason, tests: tests})
		}
	}
	return choose(specific)
}

// withFirst returns turns for some tests, followed by the rotation without them.
func withFirst(first []*test, rotation []turn) (all []turn) {
	for tests := range slices.Chunk(first, testsPerTurn) {
		all = append(all, turn{name: fmt.Sprintf("tests that recent commits affect, part %d", len(all)+1), tests: tests})
	}
	for _, t := range rotation {
		t.tests = slices.DeleteFunc(slices.Clone(t.tests), func(x *test) bool { return slices.Contains(first, x) })
		if t.step != nil || len(t.tests) > 0 {
			all = append(all, t)
		}
	}
	return all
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
	out, err := repository(".").git(ctx, "rev-parse", "HEAD")
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(fmt.Sprintf("%.7s", out), 16, 32)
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
