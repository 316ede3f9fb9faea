// Command tiers runs Warren's tests in tiers, and prints how long each step took and what was skipped. The Makefile calls it.
//
//	tiers quick       unit tests, random clusters of the simulation, and the smoke tests
//	tiers ci          what CI adds to quick: the linter, vet, and the end-to-end tests that are not long
//	tiers long        all other tests, also on virtual machines; it leaves out what has passed in an earlier run
//	tiers unit        the unit tests
//	tiers changed     the tests that the changes since the commit in SINCE can affect; with LIST=1 it only names them
//	tiers e2e [RE]    the end-to-end tests of quick and ci, or all whose "package Test" matches RE
//
// tests.txt says which test belongs to which tier. With CI=true a skip that it does not list is a failure, and an end-to-end test that
// has failed is repeated, unless it is strict.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"syscall"

	"warren.io/warren/hack/machine"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err == nil {
		return
	}
	if !errors.Is(err, errFailed) {
		fmt.Fprintln(os.Stderr, "tiers:", err)
	}
	os.Exit(1)
}

// errFailed needs no message, since the summary has said what failed.
var errFailed = errors.New("tests failed")

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New("name a tier: quick, ci, long, unit, changed or e2e")
	}
	all, err := findTests(os.DirFS("."))
	if err != nil {
		return err
	}
	if err := all.mark(marksFile); err != nil {
		return err
	}
	r := &runner{tests: all, report: newReport(os.Stdout), ci: os.Getenv("CI") == "true", slots: 2 * runtime.GOMAXPROCS(0)}
	noNodes := machine.CannotRunNodes()
	needsNodes := args[0] != "unit" && args[0] != "changed" && (args[0] != "quick" || r.ci)
	if noNodes != "" && needsNodes {
		return fmt.Errorf("these tests need real nodes, but %s; make test runs the others", noNodes)
	}
	switch args[0] {
	case "quick":
		r.quick(ctx, noNodes)
	case "ci":
		r.restOfCI(ctx)
	case "long":
		if err := r.long(ctx); err != nil {
			return err
		}
	case "unit":
		r.unit(ctx)
	case "changed":
		chosen, err := r.chooseChanged(ctx, os.Getenv("SINCE"))
		if err != nil || os.Getenv("LIST") != "" {
			return err
		}
		r.changed(ctx, chosen, noNodes)
	case "e2e":
		chosen, err := all.matching(args[1:])
		if err != nil {
			return err
		}
		if r.build(ctx) {
			r.onNodes(ctx, "end-to-end tests", chosen)
			r.onVirtualMachines(ctx, chosen)
		}
	default:
		return fmt.Errorf("unknown tier %q; there are quick, ci, long, unit, changed and e2e", args[0])
	}
	if ctx.Err() != nil {
		r.report.add(&r.report.failure, "interrupted")
	}
	if !r.report.summary(args[0]) {
		return errFailed
	}
	return nil
}

// matching returns the end-to-end tests that match a pattern, or without one all that are not long.
func (s suite) matching(args []string) ([]*test, error) {
	if len(args) == 0 || args[0] == "" {
		return s.endToEnd(func(t *test) bool { return !t.long }), nil
	}
	pattern, err := regexp.Compile(args[0])
	if err != nil {
		return nil, err
	}
	chosen := s.endToEnd(func(t *test) bool { return pattern.MatchString(t.String()) })
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no end-to-end test matches %q", args[0])
	}
	return chosen, nil
}
