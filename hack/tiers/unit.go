package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"strings"
)

const module = "warren.io/warren/"

// event is a line of go test -json.
type event struct {
	Action, Package, ImportPath, Test, Output string
}

// goTest runs go test -short as a step.
func (r *runner) goTest(ctx context.Context, name string, env, args []string) {
	if ctx.Err() != nil {
		return
	}
	s := r.report.begin(name)
	var out bytes.Buffer
	// Many tests wait, so more packages run at once than there are processors. Vet has a step of its own.
	args = append([]string{"go", "test", "-json", "-short", "-vet=off", "-timeout", "20m", "-p", strconv.Itoa(r.slots)}, args...)
	cpu, err := command{args: args, env: env}.run(ctx, &out)
	r.readEvents(s, out.Bytes())
	if err != nil && !s.failed {
		s.fail("go test: "+err.Error(), "")
	}
	s.end(cpu)
}

// readEvents reports the failures and skips in the output of go test -json.
func (r *runner) readEvents(s *step, out []byte) {
	type key struct{ pkg, test string }
	output := map[key]*strings.Builder{} // of top-level tests that have not ended, and of packages
	last := map[key]string{}             // what a test or subtest logged last
	for line := range bytes.Lines(out) {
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
		switch {
		case sub:
		case e.Action == "pass" || e.Action == "skip":
			delete(output, k)
		case e.Action == "fail" || e.Action == "build-fail":
			var text strings.Builder
			for other, b := range output { // a package that crashes or hangs leaves tests without an end
				if other == k || top == "" && other.pkg == pkg {
					text.WriteString(b.String())
					delete(output, other)
				}
			}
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
	r.report.skip(pkg + " " + name + ": " + reason)
}
