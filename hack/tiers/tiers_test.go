package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func allTests(t *testing.T) suite {
	t.Helper()
	all, err := findTests(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	if err := all.mark(marksFile); err != nil {
		t.Fatal(err)
	}
	return all
}

func TestMarksNameTests(t *testing.T) {
	all := allTests(t)
	for _, x := range all {
		if x.smoke && x.long || (x.smoke || x.long || x.alone || x.strict) && !x.tagged && !x.slow {
			t.Errorf("the marks of %s contradict each other or have no effect", x)
		}
	}
	if x := all.find("e2e/node", "TestReset/sub"); x == nil || !x.tagged {
		t.Errorf("TestReset was found as %+v", x)
	}
	for line, want := range map[string]string{
		"\nsmoke e2e/node TestNothing": "tests.txt:2: e2e/node has no test TestNothing",
		"fast e2e/node TestReset":      `unknown mark "fast"`,
		"smoke e2e/node":               "want MARK PACKAGE TEST",
	} {
		if err := all.mark(line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", line, err, want)
		}
	}
}

func TestRepeats(t *testing.T) {
	pass, fail := result{passed: true}, result{output: "not in time"}
	for name, c := range map[string]struct {
		ci, strict    bool
		runs          []result
		failed, flaky bool
	}{
		"passes":            {ci: true, runs: []result{pass}},
		"not in CI":         {runs: []result{fail}, failed: true},
		"flaky":             {ci: true, runs: []result{fail, pass, pass}, flaky: true},
		"fails again":       {ci: true, runs: []result{fail, fail}, failed: true},
		"fails at the last": {ci: true, runs: []result{fail, pass, fail}, failed: true},
		"strict":            {ci: true, strict: true, runs: []result{fail}, failed: true},
		"race":              {ci: true, runs: []result{{output: "WARNING: DATA RACE"}}, failed: true},
		"crash":             {ci: true, runs: []result{{output: "panic: nil map"}}, failed: true},
		"unexpected skip":   {ci: true, runs: []result{{passed: true, output: "--- SKIP: TestA (0.00s)\n"}}, failed: true},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			r := &runner{tests: suite{{pkg: "p", name: "TestA", strict: c.strict}}, report: newReport(&out), ci: c.ci, slots: 2}
			runs := 0
			r.runAll(t.Context(), r.report.begin("step"), r.tests, plain, func(context.Context, *test) result { runs++; return c.runs[runs-1] })
			failed, flaky := !r.report.summary("tier"), strings.Contains(out.String(), "Flaky")
			if runs != len(c.runs) || failed != c.failed || flaky != c.flaky {
				t.Errorf("%d runs, failed %v, flaky %v:\n%s", runs, failed, flaky, &out)
			}
		})
	}
}

func TestEvents(t *testing.T) {
	line := func(action, test, output string) string {
		return fmt.Sprintf(`{"Action":%q,"Package":"warren.io/warren/p","Test":%q,"Output":%q}`+"\n", action, test, output)
	}
	skip := func(test string) string {
		return line("output", test, "    a_test.go:3: needs a moon\n") + line("skip", test, "")
	}
	for name, c := range map[string]struct {
		events, want string
		failed       bool
	}{
		"expected skip":   {events: skip("TestSkip/sub"), want: "p TestSkip/sub: needs a moon"},
		"skip by -short":  {events: skip("TestSlow"), want: "p TestSlow: needs a moon"},
		"unexpected skip": {events: skip("TestA"), want: "p TestA was skipped", failed: true},
		"package":         {events: line("pass", "TestA", "") + line("pass", "", ""), want: "ok      0 s  p\n"},
		"counts": {
			events: line("pass", "TestA/sub", "") + line("pass", "TestA", "") + skip("TestSkip/sub") + line("pass", "TestSkip", "") +
				skip("TestSlow") + line("fail", "TestB/sub", "") + line("fail", "TestB", "") + line("fail", "", ""),
			want: "\n2 passed, 1 failed, 1 skipped\n", failed: true,
		},
		"no test files": {events: line("skip", "", "")},
		"failure":       {events: line("output", "TestA/sub", "got 1\n") + line("fail", "TestA", ""), want: "got 1", failed: true},
		"hang":          {events: line("output", "TestA", "test timed out\n") + line("fail", "", ""), want: "timed out", failed: true},
		"build": {
			events: `{"Action":"build-output","ImportPath":"p","Output":"undefined: x"}` + "\n" + `{"Action":"build-fail","ImportPath":"p"}`,
			want:   "undefined: x", failed: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			tests := suite{{pkg: "p", name: "TestA"}, {pkg: "p", name: "TestSkip", skip: true}, {pkg: "p", name: "TestSlow", slow: true}}
			r := &runner{tests: tests, report: newReport(&out), ci: true}
			r.readEvents(r.report.begin("step"), strings.NewReader(c.events))
			if failed := !r.report.summary("tier"); failed != c.failed || !strings.Contains(out.String(), c.want) {
				t.Errorf("failed %v, want %v and %q:\n%s", failed, c.failed, c.want, &out)
			}
		})
	}
}

func TestLeftOutTestsAreNamed(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	r.leftOut([]*test{{pkg: "p", name: "TestA"}}, "no moon")
	passed := r.summary("tier")
	if got := out.String(); !passed || !strings.Contains(got, "no moon\n    p TestA\n") || !strings.HasSuffix(got, "\n0 passed, 0 failed, 1 skipped\n") {
		t.Errorf("passed = %t, with this output:\n%s", passed, got)
	}
}

func TestSilentStepShowsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		s := newReport(&out).begin("build")
		time.Sleep(2*longestSilence + time.Second) // of the fake clock
		s.end(0)
		if got := strings.Count(out.String(), "... "); got != 2 {
			t.Errorf("got %d lines of progress, want 2:\n%s", got, &out)
		}
	})
}

func TestEarlyTestsStartFirst(t *testing.T) {
	var got []string
	tests := []*test{{name: "alone", alone: true}, {name: "other"}, {name: "early", early: true}}
	schedule(t.Context(), tests, 1, func(x *test) { got = append(got, x.name) })
	if want := []string{"early", "other", "alone"}; !slices.Equal(got, want) {
		t.Errorf("order = %v, want %v", got, want)
	}
}

func TestSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tests []*test
		for i := range 20 {
			tests = append(tests, &test{pkg: []string{"e2e/node", "e2e/cluster"}[i%2], alone: i%7 == 0})
		}
		var mu sync.Mutex
		var running []*test
		ran, most := 0, 0
		schedule(context.Background(), tests, 4, func(x *test) {
			mu.Lock()
			running = append(running, x)
			clusters := slices.DeleteFunc(slices.Clone(running), func(o *test) bool { return !o.isCluster() })
			if len(clusters) > 2 && len(running) > 3 || len(running) > 1 && slices.ContainsFunc(running, func(o *test) bool { return o.alone }) {
				t.Errorf("these run at once: %v", running)
			}
			ran, most = ran+1, max(most, len(running))
			mu.Unlock()
			time.Sleep(time.Second) // of the fake clock
			mu.Lock()
			defer mu.Unlock()
			running = slices.DeleteFunc(running, func(o *test) bool { return o == x })
		})
		if ran != len(tests) || most != 4 {
			t.Errorf("%d of %d tests ran, at most %d at once; want 4", ran, len(tests), most)
		}
	})
}

func TestLastClustersGetMoreSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tests := slices.Repeat([]*test{{pkg: "e2e/cluster"}}, 14)
		tests = append(tests, &test{pkg: "e2e/node"})
		began := time.Now()
		schedule(context.Background(), tests, 4, func(*test) { time.Sleep(time.Second) }) // of the fake clock
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("the tests took %v, want 5s: two clusters beside the node, then three at a time", took)
		}
	})
}
