package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// report prints what happens, and sums it up at the end. Steps may run side by side.
type report struct {
	out   io.Writer
	began time.Time

	passed, skipped atomic.Int64 // top-level tests

	mu                                            sync.Mutex
	printed                                       time.Time
	times, skips, left, flakes, failure, excerpts []string
}

// step is a step that has begun.
type step struct {
	report *report
	name   string
	began  time.Time
	failed bool
	done   chan struct{}
}

func newReport(out io.Writer) *report { return &report{out: out, began: time.Now()} }

func (r *report) printf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.printed = time.Now()
	fmt.Fprintf(r.out, format, args...)
}

func (r *report) add(list *[]string, line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(*list, line) {
		*list = append(*list, line)
	}
}

func (r *report) hasFailed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.failure) > 0
}

func (r *report) skip(line string)  { r.add(&r.skips, line) }
func (r *report) flaky(line string) { r.add(&r.flakes, line) }

// leftOut records tests that this machine cannot run.
func (r *report) leftOut(tests []*test, why string) {
	r.skipped.Add(int64(len(tests)))
	r.add(&r.left, why)
	for _, t := range tests {
		r.add(&r.left, "  "+t.String())
	}
}

// stepLeftOut records a step that has not run.
func (r *report) stepLeftOut(name, why string) {
	r.add(&r.left, why)
	r.add(&r.left, "  "+name)
}

func (r *report) begin(name string) *step {
	r.printf("== %s (at %s)\n", name, time.Since(r.began).Round(time.Second))
	s := &step{report: r, name: name, began: time.Now(), done: make(chan struct{})}
	go s.showProgress()
	return s
}

// longestSilence is how long a step may run without a line. The compiler prints nothing for minutes.
const longestSilence = 30 * time.Second

func (s *step) showProgress() {
	for {
		left := longestSilence - s.report.silence()
		if left <= 0 {
			s.report.printf("...  %4.0f s  %s\n", time.Since(s.began).Seconds(), s.name)
			continue
		}
		select {
		case <-s.done:
			return
		case <-time.After(left):
		}
	}
}

func (r *report) silence() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.printed)
}

// test prints the result of one run of an end-to-end test.
func (r *report) test(t *test, res result) {
	r.printf("%-4s %4.0f s %4.0f s CPU  %s\n", verdict(res.passed), res.took.Seconds(), res.cpu.Seconds(), t)
}

func verdict(passed bool) string {
	if passed {
		return "ok"
	}
	return "FAIL"
}

// fail makes the step fail, and prints what failed with its output.
func (s *step) fail(what, output string) {
	s.report.printf("--- %s: %s\n%s\n", s.name, what, strings.TrimRight(output, "\n"))
	s.report.add(&s.report.failure, s.name+": "+what)
	s.report.add(&s.report.excerpts, what+"\n"+excerpt(output))
	s.report.mu.Lock()
	defer s.report.mu.Unlock()
	s.failed = true
}

// excerptLines is how much of a failure's output the summary repeats, since logs are often cut in the middle.
const excerptLines = 25

// excerpt returns the beginning of a failure's output, without that of subtests that have passed.
func excerpt(output string) string {
	var out strings.Builder
	n, hasPassed := 0, false
	for line := range strings.Lines(output) {
		if strings.HasPrefix(line, "=== ") { // it ends with the test that the next lines are from
			words := strings.Fields(line)
			hasPassed = strings.Contains(output, "--- PASS: "+words[len(words)-1]+" ")
			continue
		}
		hasPassed = hasPassed && strings.HasPrefix(line, " ") // the results and panics are not indented
		if n < excerptLines && !hasPassed {
			fmt.Fprintf(&out, "    %.300s\n", strings.TrimSpace(line))
			n++
		}
	}
	return strings.TrimSuffix(out.String(), "\n")
}

// end records the times of the step, and reports whether it succeeded.
func (s *step) end(cpu time.Duration) bool {
	close(s.done)
	line := fmt.Sprintf("%-4s %4.0f s %4.0f s CPU  %s", verdict(!s.failed), time.Since(s.began).Seconds(), cpu.Seconds(), s.name)
	s.report.printf("== %s\n", line)
	s.report.add(&s.report.times, line)
	return !s.failed
}

// summary prints times, skips and failures, and reports whether nothing failed. A step without tests, such as the
// linter, counts only if it fails.
func (r *report) summary(tier string) bool {
	for _, part := range []struct {
		title string
		lines []string
	}{
		{"Steps", r.times}, {"Skipped", r.skips}, {"Left out", r.left},
		{"Flaky: failed once, then passed alone; mend these", r.flakes}, {"Output of failures", r.excerpts}, {"Failed", r.failure},
	} {
		if len(part.lines) > 0 {
			r.printf("\n%s\n  %s\n", part.title, strings.Join(part.lines, "\n  "))
		}
	}
	r.printf("\n%s: tier %s took %s\n", verdict(len(r.failure) == 0), tier, time.Since(r.began).Round(time.Second))
	r.printf("%d passed, %d failed, %d skipped\n", r.passed.Load(), len(r.failure), r.skipped.Load())
	return len(r.failure) == 0
}
