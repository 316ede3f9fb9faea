//go:build e2e

package demo

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestTour runs make run as root in a clone in which nothing is built. It types the commands of the README's tour, and compares what
// they print with the README.
func TestTour(t *testing.T) {
	l := newLaptop(t)
	l.start("make run")
	// Root needs no export.
	plain := l.env
	l.useDemo()
	l.env = plain
	for _, step := range tourSteps(t) {
		l.follow(step.command, step.output)
	}
	l.printed("node1 was killed")
	l.interrupt()
}

// tourStep is a command and the output that the README shows for it.
type tourStep struct{ command, output string }

func tourSteps(t *testing.T) []tourStep {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(readme), "\n## A tour in five minutes\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var steps []tourStep
	for _, block := range regexp.MustCompile("(?s)```(\\w*)(\n.*?)\n```").FindAllStringSubmatch(section, -1) {
		if block[1] != "console" || !strings.HasPrefix(block[2], "\n$ ") {
			t.Fatalf("the tour has a block that is not a console session:\n%s", block[0])
		}
		for _, step := range strings.Split(block[2], "\n$ ")[1:] {
			command, output, _ := strings.Cut(step, "\n")
			steps = append(steps, tourStep{command, output})
		}
	}
	if len(steps) == 0 {
		t.Fatal("the README has no tour")
	}
	return steps
}

// onlyReads matches the commands that the test may repeat. It types faster than a reader, and the cluster needs a moment to follow.
var onlyReads = regexp.MustCompile(`^(curl|bin/warrenctl (get|describe|diff|why)) `)

// follow runs a command in a shell. It compares only the output, as a reader does: some commands of the tour are meant to fail.
func (l *laptop) follow(command, want string) {
	l.T.Helper()
	l.await("for $ "+command+"\n"+want+"\n", func() string { return l.try(command) }, func(out string) bool {
		ok := showsOutput(want, out)
		if !ok && !onlyReads.MatchString(command) {
			l.T.Fatalf("$ %s\n%s\nthe README shows:\n%s", command, out, want)
		}
		return ok
	})
}

// varying matches what differs from run to run: addresses, ages, the machine's memory, revisions, and the task that answers a request.
var varying = regexp.MustCompile(`\b(\d+(\.\d+){3}|(\d+m)?\d+m?s|\d+m|[\d.]+[MGT]i of [\d.]+[MGT]i|revision \d+|hello-\d+-\d+ on node)\b`)

// comparableText returns output without what varies, which includes the widths of columns.
func comparableText(output string) string {
	var b strings.Builder
	for line := range strings.Lines(varying.ReplaceAllString(output, "?")) {
		b.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	return b.String()
}

// showsOutput reports whether the README's text is that output. A line "..." stands for any number of lines.
func showsOutput(shown, output string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta("\n"+comparableText(shown)), "\n"+regexp.QuoteMeta("...")+"\n", "\n(?:.*\n)*")
	return regexp.MustCompile("^" + pattern + "$").MatchString("\n" + comparableText(output))
}

func TestTourComparison(t *testing.T) {
	for _, c := range []struct {
		shown, output string
		want          bool
	}{
		{"a   10.0.1.3   4s", "a 10.0.1.14 1m2s\n", true},
		{"a\n  ...\nd\n...", "a\nb\nc\nd\n", true},
		{"", "", true},
		{"", "kill: no such process\n", false},
		{"a", "a\nb\n", false},
		{"restarts 1\n...", "restarts 10\n", false},
		{"a\n...\nb", "b\na\n", false},
	} {
		if got := showsOutput(c.shown, c.output); got != c.want {
			t.Errorf("%q for %q: got %v", c.shown, c.output, got)
		}
	}
}
