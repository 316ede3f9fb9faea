package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// variant is how end-to-end tests run.
type variant int

const (
	plain variant = iota
	race          // against a warren with the race detector
)

// nameOf returns the name of a test in the journal.
func (v variant) nameOf(t *test) string {
	if v == race {
		return t.String() + " -race"
	}
	return t.String()
}

// result is how one run of a test went.
type result struct {
	output    string
	passed    bool
	took, cpu time.Duration
}

var (
	logLine  = regexp.MustCompile(`(?m)^\s+\w+\.go:\d+: (.*)`)
	skipLine = regexp.MustCompile(`(?m)^\s*--- SKIP: (\S+)`)
)

// endToEnd runs tests side by side, each in a process of its own, as a step.
func (r *runner) endToEnd(ctx context.Context, name string, tests []*test, v variant) {
	if ctx.Err() != nil || len(tests) == 0 {
		return
	}
	s := r.report.begin(name)
	dir, err := os.MkdirTemp("", "warren-tiers-")
	if err != nil {
		s.fail(err.Error(), "")
		s.end(0)
		return
	}
	defer os.RemoveAll(dir)
	cpu, ok := compile(ctx, s, dir, tests)
	if ok {
		cpu += r.runAll(ctx, s, tests, v, func(ctx context.Context, t *test) result { return runTest(ctx, dir, t, v) })
	}
	s.end(cpu)
}

// notYetPassed returns the tests that the journal lacks, and counts the others as passed.
func (r *runner) notYetPassed(tests []*test, v variant) []*test {
	left := slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return r.journal.hasTest(t, v) })
	if n := len(tests) - len(left); n > 0 {
		r.report.passed.Add(int64(n))
		r.report.printf("%d tests have passed in an earlier run; remove %s to repeat them\n", n, journalFile)
	}
	return left
}

func binary(dir, pkg string) string {
	return filepath.Join(dir, strings.ReplaceAll(pkg, "/", "-")+".test")
}

// compile builds the test programs into dir.
func compile(ctx context.Context, s *step, dir string, tests []*test) (cpu time.Duration, ok bool) {
	done := map[string]bool{}
	for _, t := range tests {
		if done[t.pkg] {
			continue
		}
		done[t.pkg] = true
		var out strings.Builder
		args := []string{"go", "test", "-c", "-vet=off", "-tags", tags("e2e"), "-ldflags=-s -w", "-o", binary(dir, t.pkg), "./" + t.pkg}
		used, err := command{args: args, compiles: true}.run(ctx, &out)
		if cpu += used; err != nil {
			s.fail("compile "+t.pkg+": "+err.Error(), out.String())
			return cpu, false
		}
	}
	return cpu, true
}

func runTest(ctx context.Context, dir string, t *test, v variant) result {
	timeout := "15m"
	if t.long {
		timeout = "2h"
	}
	c := command{args: []string{binary(dir, t.pkg), "-test.v", "-test.timeout=" + timeout, "-test.run=^" + t.name + "$"}, dir: t.pkg}
	races := binary(dir, t.pkg) + "." + t.name + ".race"
	if v == race {
		bin, _ := filepath.Abs("bin/race/warren") // if that fails, so does the test
		// Reports go to files, since nobody reads the output of some of a node's processes.
		c.env = []string{"WARREN_BIN=" + bin, "GORACE=atexit_sleep_ms=0 log_path=" + races}
	}
	var out strings.Builder
	began := time.Now()
	cpu, err := c.run(ctx, &out)
	reports, _ := filepath.Glob(races + ".*")
	for _, file := range reports {
		text, _ := os.ReadFile(file)
		out.Write(text)
	}
	ran := regexp.MustCompile(`(?m)^--- (PASS|SKIP): ` + t.name + ` `).MatchString(out.String())
	return result{output: out.String(), passed: err == nil && ran && len(reports) == 0, took: time.Since(began), cpu: cpu}
}

// runAll runs the tests, then repeats failed ones where that is allowed. It returns the processor time of all runs.
func (r *runner) runAll(ctx context.Context, s *step, tests []*test, v variant,
	run func(context.Context, *test) result) (cpu time.Duration) {
	var mu sync.Mutex
	var again []*test
	runOnce := func(t *test) result {
		res := run(ctx, t)
		mu.Lock()
		defer mu.Unlock()
		cpu += res.cpu
		r.report.test(t, res)
		return res
	}
	schedule(ctx, tests, r.slots, func(t *test) {
		switch res := runOnce(t); {
		case res.passed:
			r.succeeded(s, t, res.output)
			r.record(v.nameOf(t))
		case ctx.Err() != nil:
			s.fail(t.String()+" was interrupted", "")
		case r.ci && mayRepeat(t, res):
			r.report.printf("%s\n", res.output)
			mu.Lock()
			defer mu.Unlock()
			again = append(again, t)
		default:
			s.fail(t.String(), res.output)
		}
	})
	for i, t := range again {
		if i >= maxRepeated {
			s.fail(fmt.Sprintf("%s (not repeated, since more than %d tests failed)", t, maxRepeated), "")
			continue
		}
		res := runOnce(t)
		if res.passed {
			res = runOnce(t)
		}
		if !res.passed {
			s.fail(t.String(), res.output)
			continue
		}
		r.succeeded(s, t, res.output)
		r.report.flaky(t.String())
	}
	return cpu
}

// maxRepeated is how many failures of one step may be bad luck.
const maxRepeated = 6

// mayRepeat reports whether a failure may be due to a busy machine. A lost write, a broken guard, a crash or a race never is.
func mayRepeat(t *test, res result) bool { return !t.strict && !hasCrashed(res) }

func hasCrashed(res result) bool {
	return slices.ContainsFunc([]string{"DATA RACE", "panic: ", "fatal error: "}, func(word string) bool {
		return strings.Contains(res.output, word)
	})
}

// succeeded reports a test that has not failed, and the skips in its output.
func (r *runner) succeeded(s *step, t *test, output string) {
	if !strings.Contains(output, "--- SKIP: "+t.name+" ") {
		r.report.passed.Add(1)
	}
	for _, at := range skipLine.FindAllStringSubmatchIndex(output, -1) {
		reason := ""
		if logged := logLine.FindAllStringSubmatch(output[:at[0]], -1); len(logged) > 0 {
			reason = logged[len(logged)-1][1]
		}
		r.skipped(s, t.pkg, output[at[2]:at[3]], reason, false)
	}
}
