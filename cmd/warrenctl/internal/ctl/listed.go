package ctl

import (
	"errors"
	"slices"
	"strings"

	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/manifest"
)

// ListedRun is the run of a verb for one site of site each --list.
type ListedRun struct {
	// Values replace ${KEY} in manifests.
	Values map[string]string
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
