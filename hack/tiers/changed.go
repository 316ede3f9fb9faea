package main

import (
	"context"
	"os"
	"slices"
)

// causesSince returns how the changes since a commit affect tests.
func (r *runner) causesSince(ctx context.Context, commit string) ([]cause, error) {
	files, err := repository(".").changedSince(ctx, commit)
	if err != nil {
		return nil, err
	}
	g, err := newGraph(os.DirFS("."), r.tests, subjectsFile)
	if err != nil {
		return nil, err
	}
	r.report.printf("Files that have changed since %s: %d\n", commit, len(files))
	return g.causesOfAll(files), nil
}

// chooseChanged prints and returns the tests that the changes since a commit can affect. Without one it takes defaultBase.
func (r *runner) chooseChanged(ctx context.Context, since string) (selection, error) {
	if since == "" {
		since = repository(".").defaultBase(ctx)
	}
	causes, err := r.causesSince(ctx, since)
	chosen := choose(causes)
	chosen.explain(r.report.out)
	return chosen, err
}

// changed runs the chosen tests, the fastest first. It stops after a step that has failed, since the rest may take hours.
func (r *runner) changed(ctx context.Context, chosen selection, noNodes string) {
	type stage struct {
		name string
		run  func(name string)
	}
	var stages []stage
	var packages []string
	for _, pkg := range chosen.packages {
		if module+pkg != simulation {
			packages = append(packages, module+pkg)
		}
	}
	if len(packages) > 0 {
		stages = append(stages, stage{"unit tests", func(name string) { r.goTest(ctx, name, command{args: packages}) }})
	}
	if len(packages) < len(chosen.packages) {
		stages = append(stages,
			stage{"simulation", func(name string) { r.goTest(ctx, name, command{args: []string{"-run", quickSimulation, simulation}}) }},
			stage{"scenarios of the simulation", func(name string) { r.simulate(ctx, name, "-skip") }})
	}
	usual := slices.DeleteFunc(slices.Clone(chosen.tests), func(t *test) bool { return t.long })
	long := slices.DeleteFunc(slices.Clone(chosen.tests), func(t *test) bool { return !t.long })
	if len(chosen.tests) > 0 && noNodes != "" {
		r.report.leftOut(chosen.tests, "end-to-end tests, because "+noNodes+":")
	} else if len(chosen.tests) > 0 {
		stages = append(stages,
			stage{"dependencies", func(name string) { r.step(ctx, name, command{args: []string{"hack/deps", "all"}}) }},
			stage{"build", func(string) { _ = r.build(ctx) && r.fixtures(ctx) }},
			stage{"end-to-end tests", func(name string) { r.endToEnd(ctx, name, usual, plain) }},
			stage{"long tests", func(name string) { r.soak(ctx, name, long) }})
	}
	for _, s := range stages {
		if r.report.hasFailed() {
			r.report.stepLeftOut(s.name, "after the failure:")
			continue
		}
		s.run(s.name)
	}
}
