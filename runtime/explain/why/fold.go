package why

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// This file shortens what is said about a problem. A program that crashes writes the same lines at each start.

var (
	// stamps matches dates, times of the day, Unix times, and the count that FoldLines adds.
	stamps = meta.Pattern(`\d{4}[-/]\d\d[-/]\d\d|[0-2]?\d:[0-5]\d:[0-5]\d([.,]\d+)?|\b1\d{9}(\d{3})*(\.\d+)?\b| \(\d+ times\)$`)
	dated  = meta.Pattern(`^\w+ ago[:,] `)
)

// FoldKey returns what a log line has in common with its repetitions.
func FoldKey(line string) string { return stamps().ReplaceAllString(line, "") }

// FoldLines returns the last of each set of lines that differ at most in their timestamps, with its count.
func FoldLines(log []string) (out []string) {
	counts := map[string]int{}
	for _, line := range log {
		counts[FoldKey(line)]++
	}
	for _, line := range slices.Backward(log) {
		key := FoldKey(line)
		if n := counts[key]; n > 1 && strings.TrimSpace(line) != "" {
			out = append(out, fmt.Sprintf("%s (%d times)", line, n))
		} else if n > 0 {
			out = append(out, line)
		}
		delete(counts, key)
	}
	slices.Reverse(out)
	return out
}

// FoldLast returns the last n of FoldLines.
func FoldLast(log []string, n int) []string {
	lines := FoldLines(log)
	return lines[max(0, len(lines)-n):]
}

// UndoHint begins the command with which why proposes to end an outage.
const UndoHint = "warrenctl rollout undo service/"

// LeadsWithUndo reports whether that is the first of the commands of an answer.
func LeadsWithUndo(try []string) bool { return len(try) > 0 && strings.HasPrefix(try[0], UndoHint) }

// FoldDetails are the details of an answer of why. They are told apart by their form, since only lines cross the network.
type FoldDetails struct {
	// Quotes are the lines of logs, with their heading.
	Quotes []string
	// History are events and changes, which begin with their age.
	History []string
	Others  []string
}

// FoldSplit sorts the details of an answer.
func FoldSplit(details []string) (d FoldDetails) {
	for _, line := range details {
		_, afterWord, _ := strings.Cut(line, " ")
		switch {
		case strings.HasPrefix(afterWord, "wrote: "), strings.HasPrefix(line, "the last lines of "):
			d.Quotes = append(d.Quotes, line)
		case dated().MatchString(line):
			d.History = append(d.History, line)
		default:
			d.Others = append(d.Others, line)
		}
	}
	return d
}
