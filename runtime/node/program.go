package node

import (
	"context"
	"os"
	"slices"
	"syscall"

	"warren.io/warren/runtime/node/api"
)

// Program is the program that runs a node, and decides which one follows it.
type Program interface {
	// Launch reports whether this process has to run the node. If not, another one has, and has stopped.
	Launch(context.Context) (isOwn bool, _ error)
	// Watch is called when this process has the node to itself, and end with the result of Run.
	Watch(stopped context.Context) (end func(error))
	// CheckData fails if the data directory has to be left to another program.
	CheckData() error
	// Replace ends this process in favor of the next. It returns only if that fails.
	Replace(unlockKey string, variables []string) error
	// Installed returns the path of the program with which each start begins.
	Installed() string
	// Fallback returns the value of host.Facts.FallbackVersion.
	Fallback() string
}

// installedProgram is the path of a Program that only its administrator replaces.
type installedProgram string

func newInstalledProgram() installedProgram {
	path, _ := os.Executable() // fails only without /proc
	return installedProgram(path)
}

// Launch implements Program.
func (installedProgram) Launch(context.Context) (bool, error) { return true, nil }

// Watch implements Program.
func (installedProgram) Watch(context.Context) func(error) { return func(error) {} }

// CheckData implements Program.
func (installedProgram) CheckData() error { return nil }

// Replace implements Program. The variables lead to the key.
func (p installedProgram) Replace(_ string, variables []string) error {
	return syscall.Exec(string(p), os.Args, slices.Concat(os.Environ(), variables, []string{api.RestartedVariable + "=1"}))
}

// Installed implements Program.
func (p installedProgram) Installed() string { return string(p) }

// Fallback implements Program.
func (installedProgram) Fallback() string { return "" }
