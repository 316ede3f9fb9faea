package main

import (
	"context"
	"os"
	"slices"
)

// chooseChanged prints and returns the tests that the changes since a commit can affect. Without one it takes defaultBase.
func (r *runner) chooseChanged(ctx context.Context, since string) (selection, error) {
	if since == "" {
		since = repository(".").defaultBase(ctx)
	}
	files, err := repository(".").changedSince(ctx, since)
	if err != nil {
		return selection{}, err
	}
	// Virtual machines would add an hour to nearly every change.
	g, err := newGraph(os.DirFS("."), slices.DeleteFunc(slices.Clone(r.tests), (*test).isOnVirtualMachine), subjectsFile)
	if err != nil {
		return selection{}, err
	}
	r.report.printf("Files that have changed since %s: %d\n", since, len(files))
	chosen := choose(g.causesOfAll(files))
	chosen.explain(r.report.out)
	return chosen, nil
}

// stage is a part of make test-changed.
type stage struct {
	name string
	run  func(name string)
}

// changed runs the chosen tests, the fastest first. It stops after a stage that has failed, since the rest may take hours.
func (r *runner) changed(ctx context.Context, chosen selection, noNodes string) {
	stages := r.unitStages(ctx, chosen)
	if len(chosen.tests) > 0 && noNodes != "" {
		r.report.leftOut(chosen.tests, "end-to-end tests, because "+noNodes+":")
	} else if len(chosen.tests) > 0 {
		stages = append(stages, r.endToEndStages(ctx, chosen.tests)...)
	}
	r.runStages(stages)
}

func (r *runner) runStages(stages []stage) {
	for _, s := range stages {
		if r.report.hasFailed() {
			r.report.stepLeftOut(s.name, "after the failure:")
			continue
		}
		s.run(s.name)
	}
}

func (r *runner) unitStages(ctx context.Context, chosen selection) (stages []stage) {
	isSimulation := func(dir string) bool { return module+dir == simulation }
	addPackages := func(name string, dirs []string) {
		var args []string
		for _, dir := range dirs {
			if !isSimulation(dir) {
				args = append(args, module+dir)
			}
		}
		if len(args) > 0 {
			stages = append(stages, stage{name, func(name string) { r.goTest(ctx, name, command{args: args}) }})
		}
	}
	affected, readers := chosen.packages()
	simulates := slices.ContainsFunc(slices.Concat(affected, readers), isSimulation)
	addPackages("unit tests", affected)
	if simulates {
		seeds := command{args: []string{"-run", quickSimulation, simulation}}
		stages = append(stages, stage{"simulation", func(name string) { r.goTest(ctx, name, seeds) }})
	}
	addPackages("tests that read the whole source", readers)
	if simulates {
		stages = append(stages, stage{"scenarios of the simulation", func(name string) { r.simulate(ctx, name, "-skip") }})
	}
	return stages
}

func (r *runner) endToEndStages(ctx context.Context, tests []*test) []stage {
	usual := slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return t.long })
	long := slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return !t.long })
	stages := []stage{{"build", func(string) { r.build(ctx) }}}
	if slices.ContainsFunc(tests, func(t *test) bool { return t.tagged && !t.smoke }) {
		stages = append(stages,
			stage{"dependencies", func(name string) { r.step(ctx, name, command{args: []string{"hack/deps", "all"}}) }},
			stage{"fixtures", func(string) { r.fixtures(ctx) }})
	}
	return append(stages,
		stage{"end-to-end tests", func(name string) { r.endToEnd(ctx, name, usual, plain) }},
		stage{"long tests", func(name string) { r.onNodes(ctx, name, long) }})
}
