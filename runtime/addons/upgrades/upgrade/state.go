// Package upgrade decides what a node does about an order to change its program. It does no I/O, so that real and
// simulated nodes share it.
package upgrade

import (
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/bundle/release"
)

// State is what a node keeps on disk. Programs of all releases read and write it, so no field may ever change.
type State struct {
	// Confirmed runs in place of an older installed program.
	Confirmed Program `json:"confirmed,omitzero"`
	// Staged is the answer to the last Fetch.
	Staged Program `json:"staged,omitzero"`
	// Trial runs under guard.
	Trial Trial `json:"trial,omitzero"`
	// Setback is the last time that the guard went back.
	Setback Setback `json:"setback,omitzero"`
}

// Program is a program that the node has fetched and checked.
type Program struct {
	Attempt string    `json:"attempt,omitempty"`
	Image   string    `json:"image,omitempty"`
	Version string    `json:"version"`
	Built   time.Time `json:"built,omitzero"`
	// Dir is the name of its directory, or "" if it was too old to be stored.
	Dir    string `json:"dir,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
	// RollbackTo is the oldest version that can read its data.
	RollbackTo string `json:"rollbackTo,omitempty"`
}

// Exists reports whether p is not the zero Program.
func (p Program) Exists() bool { return p.Version != "" }

// Build returns what programs are ordered by.
func (p Program) Build() release.Build { return release.Build{Version: p.Version, Built: p.Built} }

// Supersedes reports whether p exists and is newer than a build.
func (p Program) Supersedes(b release.Build) bool {
	return p.Exists() && p.Version != b.Version && release.Compare(p.Build(), b) > 0
}

// Trial is an unconfirmed program.
type Trial struct {
	Program
	Probation meta.Duration `json:"probation,omitempty"`
	Passed    bool          `json:"passed,omitempty"`
	// Boot identifies the boot in which it runs. An orderly stop clears it.
	Boot string `json:"boot,omitempty"`
	// Resets is how often the machine has gone down under it lately.
	Resets int `json:"resets,omitempty"`
}

// Setback says why a trial has ended.
type Setback struct {
	Attempt string `json:"attempt"`
	Message string `json:"message,omitempty"`
	// Withdrawn keeps the node from trying again before the leader gives it a new turn.
	Withdrawn bool `json:"withdrawn,omitempty"`
	// Blame adds up over the trials of the attempt. With Certain, the attempt has failed.
	Blame Blame `json:"blame,omitempty"`
}

// Blame is the weight of evidence against a program.
type Blame int

// The values of Blame.
const (
	Blameless Blame = 0
	Possible  Blame = 1
	Likely    Blame = 2
	Certain   Blame = 3
)

// GoBack ends the trial. The program stays staged for another turn.
func (s *State) GoBack(blame Blame, message string) {
	s.Withdraw(s.Trial.Attempt, blame, message)
	s.Trial = Trial{}
}

// Withdraw gives up the node's turn in an attempt.
func (s *State) Withdraw(attempt string, blame Blame, message string) {
	if s.Setback.Attempt == attempt {
		blame += s.Setback.Blame
	}
	s.Setback = Setback{Attempt: attempt, Message: message, Withdrawn: true, Blame: blame}
}

// Prune forgets the programs that base, the installed or confirmed one, has made obsolete.
func (s *State) Prune(base Program) {
	if s.Confirmed.Dir != base.Dir && !s.Confirmed.Supersedes(base.Build()) {
		s.Confirmed = Program{}
	}
	if !s.Trial.Supersedes(base.Build()) {
		s.Trial = Trial{}
	}
}
