// Package guard chooses the program of a node, and lets the old program watch over the trial of a new one.
// See hack/design/upgrades.md#the-guard.
package guard

import "warren.io/warren/runtime/addons/upgrades/upgrade"

// The names in this file are a contract between the programs of all releases. They can be added to, but not changed.

// launchVariable has a launch in JSON.
const launchVariable = "WARREN_LAUNCH"

const protocolVersion = 1

// markerName is a link in RUN_DIR to DATA_DIR, if that has a confirmed program.
const markerName = "upgraded"

// launch is what a stored program is told.
type launch struct {
	Protocol int `json:"protocol"`
	// Installed is the path of the installed program.
	Installed string `json:"installed"`
	// Base is the confirmed or installed program: the launched one itself, or its guard.
	Base upgrade.Program `json:"base"`
	// Pipe is the descriptor for messages to the guard, or 0 without one.
	Pipe int `json:"pipe,omitempty"`
}

// message is a line of JSON from a guarded program. The guard ignores what it does not know.
type message struct {
	Event event `json:"event"`
	// Problem is why the node does not work, or "".
	Problem string `json:"problem,omitempty"`
	// CutOff means that the problem may be an outage of the network or the managers.
	CutOff bool `json:"cutOff,omitempty"`
	Passed bool `json:"passed,omitempty"`
	// Key, if it is present, replaces the unlock key that the guard keeps for the next process.
	Key *string `json:"key,omitempty"`
}

type event string

const (
	eventAlive     event = "alive"     // once a second
	eventConfirmed event = "confirmed" // the state file says so, and no further sign of life follows
	eventRestart   event = "restart"   // it exits, and the state file says which program follows
	eventStop      event = "stop"      // it was asked to stop, and the guard exits with it
	eventError     event = "error"     // it exits because of Problem
)
