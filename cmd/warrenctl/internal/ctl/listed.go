package ctl

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
)

// ListedRun is the run of a verb for one site of site each --list.
type ListedRun struct {
	// Values replace ${KEY} in manifests.
	Values map[string]string
	// Line is where the list has the values.
	Line ListLine
	// IsPreview asks the verb to show its effect, and to change nothing.
	IsPreview bool
	// Effect and Err are set when the verb has ended.
	Effect Effect
	Err    error
}

// Effect is what a preview has found.
type Effect int

// The effects.
const (
	Changes Effect = iota // or may do so
	NoChange
	// OnlyReads means that the verb has run as it was given, and need not run again.
	OnlyReads
)

// ErrNothingRemoved is the error of a verb that has only listed what it would remove with --yes.
var ErrNothingRemoved = errors.New("nothing was removed")

// IsPreview reports whether site each --list asks for the effect of the verb.
func (p *Program) IsPreview() bool { return p.Listed != nil && p.Listed.IsPreview }

// ListLine is a line of a list of sites.
type ListLine struct {
	Number int
	// Empty names the variables whose cells are empty.
	Empty []string
}

// SayEmpty says where the cell of a variable is empty.
func (l ListLine) SayEmpty(column string) string {
	return fmt.Sprintf("%s is empty in line %d of the list", column, l.Number)
}

// noValue matches what the reader of manifests and checkAllSet say of a variable without a value.
var noValue = regexp.MustCompile(`\$\{?(\w+)\}? (?:is not defined|has no value in the list); write .*`)

// Explain rewords the problems in an error that come from the empty cells of the line.
func (l ListLine) Explain(err error) {
	problems, ok := errors.AsType[*manifest.Problems](err)
	if !ok {
		return
	}
	for i, x := range problems.List {
		if found := noValue.FindStringSubmatch(x.Reason); found != nil && slices.Contains(l.Empty, found[1]) {
			problems.List[i].Reason = fmt.Sprintf("%s%s; fill it in, or write ${%s:-} if it may be empty",
				strings.TrimSuffix(x.Reason, found[0]), l.SayEmpty(found[1]), found[1])
		}
	}
}

// explainEmptyCells is ListLine.Explain under site each --list.
func (p *Program) explainEmptyCells(err error) {
	if p.Listed != nil {
		p.Listed.Line.Explain(err)
	}
}

// checkAllSet refuses what Compose only warns of: an empty cell of a list would empty a real value.
func checkAllSet(read *loader.Result) error {
	unset := slices.DeleteFunc(slices.Clone(read.Warnings), func(w manifest.Problem) bool {
		return !strings.Contains(w.Reason, " is not set, so ")
	})
	if len(unset) == 0 {
		return nil
	}
	for i, w := range unset {
		name, _, _ := strings.Cut(strings.TrimPrefix(w.Reason, "$"), " ")
		unset[i].Reason = "$" + name + " has no value in the list; write ${" + name + ":-} if it may be empty"
	}
	return &manifest.Problems{List: unset}
}
