package main

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEverythingComesFirstForSomeCommit(t *testing.T) {
	all := allTests(t)
	r, first := &runner{tests: all}, map[string]bool{}
	want := []string{"mutants", "the simulation from seed "}
	for _, x := range all.endToEnd((*test).rotates) {
		want = append(want, x.String())
	}
	for commit := range 2 * len(want) {
		if head := r.turns(commit)[0]; head.step == nil {
			first[head.tests[0].String()] = true
		} else {
			first[strings.TrimRight(head.name, "0123456789")] = true
		}
	}
	for _, name := range want {
		if !first[name] {
			t.Errorf("%s never comes first", name)
		}
	}
}

func TestAffectedTestsComeBeforeTheRotation(t *testing.T) {
	r := &runner{tests: allTests(t)}
	rotating, usual := r.tests.endToEnd((*test).rotates), r.tests.find("e2e/node", "TestReset")
	once, twice := rotating[3], rotating[40]
	causes := []cause{{tests: rotating}, {tests: []*test{usual, once, twice}}, {tests: []*test{rotating[50], twice}}}
	var got []*test
	steps := 0
	for _, turn := range withFirst(chooseForRotation(causes, len(rotating)).tests, r.turns(7)) {
		if got = append(got, turn.tests...); turn.step != nil {
			steps++
		}
	}
	if want := []*test{twice, once, rotating[50]}; !slices.Equal(got[:3], want) {
		t.Errorf("the first tests are %v, want %v", got[:3], want)
	}
	if len(got) != len(rotating) || steps != 2 {
		t.Errorf("%d tests and %d steps run, want %d and 2", len(got), steps, len(rotating))
	}
}

func TestOvertime(t *testing.T) {
	for name, c := range map[string]struct {
		long            bool
		output          string
		passes, leftOut bool
	}{
		"a long test is stopped":     {long: true, passes: true, leftOut: true},
		"its failure so far counts":  {long: true, output: "WARNING: DATA RACE"},
		"another one is not stopped": {passes: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			r := &runner{report: newReport(&out), ci: true, slots: 1, cutoff: time.Now().Add(time.Second)}
			s := r.report.begin("step")
			r.runAll(t.Context(), s, suite{{pkg: "p", name: "TestA", long: c.long, strict: true}}, func(ctx context.Context, _ *test) result {
				select {
				case <-ctx.Done():
					return result{output: c.output}
				case <-time.After(2 * overtime):
					return result{passed: true}
				}
			})
			s.end(0)
			if r.report.summary("tier") != c.passes || strings.Contains(out.String(), outOfTime) != c.leftOut {
				t.Errorf("%s:\n%s", name, &out)
			}
		})
	}
}

func TestOnlyStrictTestsBeginAfterOvertime(t *testing.T) {
	var out, ran strings.Builder
	r := &runner{report: newReport(&out), ci: true, slots: 1, cutoff: time.Now().Add(-2 * overtime)}
	s := r.report.begin("step")
	r.runAll(t.Context(), s, suite{{name: "TestUsual"}, {name: "TestStrict", strict: true}}, func(_ context.Context, x *test) result {
		ran.WriteString(x.name)
		return result{passed: true}
	})
	s.end(0)
	if r.report.summary("tier"); ran.String() != "TestStrict" || !strings.Contains(out.String(), "TestUsual") {
		t.Errorf("ran %s:\n%s", &ran, &out)
	}
}
