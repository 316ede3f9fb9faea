package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"sync"
)

const module = "warren.io/warren/"

// event is a line of go test -json.
type event struct {
	Action, Package, ImportPath, Test, Output string
	Elapsed                                   float64
}

// goTest runs go test -short as a step, with the arguments of c. It reports whether that succeeded.
func (r *runner) goTest(ctx context.Context, name string, c command) bool {
	if ctx.Err() != nil {
		return false
	}
	s := r.report.begin(name)
	events, out := io.Pipe()
	var reading sync.WaitGroup
	reading.Go(func() { r.readEvents(s, events) })
	// Many tests wait, so more packages run at once than there are processors. Vet has a step of its own.
	c.args = append([]string{"go", "test", "-json", "-short", "-vet=off", "-timeout", "20m", "-p", strconv.Itoa(r.slots),
		"-toolexec", "env " + compilerMemory}, c.args...)
	cpu, err := c.run(ctx, out)
	out.Close()
	reading.Wait()
	if err != nil && !s.failed {
		s.fail("go test: "+err.Error(), "")
	}
	return s.end(cpu)
}

// readEvents reports the results in the output of go test -json as they arrive.
func (r *runner) readEvents(s *step, events io.Reader) {
	type key struct{ pkg, test string }
	output := map[key]*strings.Builder{} // of top-level tests that have not ended, and of packages
	last := map[key]string{}             // what a test or subtest logged last
	hasFailedTest := map[string]bool{}
	for lines := bufio.NewReader(events); ; {
		line, _ := lines.ReadBytes('\n')
		if len(line) == 0 {
			return
		}
		var e event
		if json.Unmarshal(line, &e) != nil {
			r.report.printf("%s", line)
			continue
		}
		pkg := strings.TrimPrefix(cmp.Or(e.Package, e.ImportPath), module)
		top, _, sub := strings.Cut(e.Test, "/")
		k := key{pkg, top}
		if output[k] == nil {
			output[k] = new(strings.Builder)
		}
		if !strings.HasPrefix(e.Output, "=== ") {
			output[k].WriteString(e.Output)
		}
		if m := logLine.FindStringSubmatch(e.Output); m != nil {
			last[key{pkg, e.Test}] = m[1]
		}
		if e.Action == "skip" && e.Test != "" {
			r.skipped(s, pkg, e.Test, last[key{pkg, e.Test}], true)
		}
		if top == "" && (e.Action == "pass" || e.Action == "fail") {
			r.report.printf("%-4s %4.0f s  %s\n", verdict(e.Action == "pass"), e.Elapsed, pkg)
		}
		switch {
		case sub:
		case e.Action == "pass" && top != "":
			r.report.passed.Add(1)
			delete(output, k)
		case e.Action == "pass" || e.Action == "skip":
			delete(output, k)
		case e.Action == "fail" || e.Action == "build-fail":
			var text strings.Builder
			unfinished := false
			for other, b := range output { // a package that crashes or hangs leaves tests without an end
				if other == k || top == "" && other.pkg == pkg {
					text.WriteString(b.String())
					unfinished = unfinished || other != k
					delete(output, other)
				}
			}
			if isExplained := top == "" && hasFailedTest[pkg] && !unfinished; isExplained {
				r.report.printf("%s", &text)
				continue
			}
			hasFailedTest[pkg] = true
			s.fail(strings.TrimSpace(pkg+" "+top), text.String())
		}
	}
}

// skipped reports a skipped test or subtest. In CI that is a failure, unless tests.txt expects it.
func (r *runner) skipped(s *step, pkg, name, reason string, short bool) {
	t := r.tests.find(pkg, name)
	if r.ci && (t == nil || !t.skip && (!short || !t.slow)) {
		s.fail(pkg+" "+name+" was skipped, which hack/tiers/tests.txt does not expect", reason)
		return
	}
	if !strings.Contains(name, "/") {
		r.report.skipped.Add(1)
	}
	r.report.skip(pkg + " " + name + ": " + reason)
}
