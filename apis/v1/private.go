package v1

import (
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
)

// PrivateInfix is in the names of the Secrets that hold the values from env files for a workload or a Config. Its dash keeps
// them among the names of a project that is called like its service.
const PrivateInfix = "-private."

// HoldsPrivateValues reports whether a key is that of such a Secret.
func HoldsPrivateValues(key meta.Key) bool {
	return key.Kind == SecretKind.Name && strings.Contains(key.Name, PrivateInfix)
}

// PrivateVariable returns the name of a variable that holds a private part of a command, or of another variable.
func PrivateVariable(n int) string { return "WARREN_VALUE_" + strconv.Itoa(n) }

var privateReference = meta.Pattern(`\$\((WARREN_VALUE_[0-9]+)\)`)

// RefersToPrivate reports whether a text refers to a PrivateVariable.
func RefersToPrivate(text string) bool { return privateReference().MatchString(text) }

// PrivateWord returns the PrivateVariable that a word of an ExecCheck stands for, or "".
func PrivateWord(word string) (name string) {
	if found := privateReference().FindStringSubmatch(word); found != nil && found[0] == word {
		return found[1]
	}
	return ""
}

// ExecChecks returns the commands of the startup, readiness and liveness checks and of preStop. Each may be nil.
func (t *TaskTemplate) ExecChecks() (all [4]*ExecCheck) {
	for i, r := range []*Readiness{t.Startup, t.Readiness, t.Liveness} {
		if r != nil {
			all[i] = r.Exec
		}
	}
	if t.PreStop != nil {
		all[3] = t.PreStop.Exec
	}
	return all
}

// HasPrivateChecks reports whether one of the ExecChecks has a PrivateWord.
func (t *TaskTemplate) HasPrivateChecks() bool {
	for _, c := range t.ExecChecks() {
		if c != nil && slices.ContainsFunc(c.Command, func(word string) bool { return PrivateWord(word) != "" }) {
			return true
		}
	}
	return false
}
