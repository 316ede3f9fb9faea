package guard

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/internal/stall"
	"warren.io/warren/runtime/node/api"
)

// Process is this process, as an installed, a confirmed or a guarded program.
type Process struct {
	launch
	toGuard *os.File // nil without a guard
	execve  func(path string, args, env []string) error
}

// Attach finds out how this process was started. It can be called once.
func Attach(own release.Build) *Process {
	p := &Process{execve: syscall.Exec}
	if json.Unmarshal([]byte(os.Getenv(launchVariable)), &p.launch) != nil {
		p.Base = upgrade.Program{Version: own.Version, Built: own.Built}
		p.Installed, _ = os.Executable() // fails only without /proc
		return p
	}
	_ = os.Unsetenv(launchVariable)
	nameThreads(filepath.Base(os.Args[0]))
	if p.Pipe != 0 {
		syscall.CloseOnExec(p.Pipe)
		p.toGuard = os.NewFile(uintptr(p.Pipe), "guard")
	}
	return p
}

// nameThreads renames this process, which the kernel has named after a descriptor. No thread may be left out:
// nftables.Watch takes changes by a thread of another name for those of a firewall, and repairs them without end.
func nameThreads(name string) {
	// New threads inherit the name of the thread that creates them, so this repeats until none is new.
	for named := []string(nil); ; {
		threads, _ := filepath.Glob("/proc/self/task/*/comm")
		if slices.Equal(threads, named) {
			return
		}
		for _, comm := range threads {
			_ = os.WriteFile(comm, []byte(name), 0) // the thread may have ended
		}
		named = threads
	}
}

func (p *Process) variable(base upgrade.Program, pipe int) string {
	text, _ := json.Marshal(launch{protocolVersion, p.Installed, base, pipe}) // its parts were read from JSON
	return launchVariable + "=" + string(text)
}

// send does nothing without a guard.
func (p *Process) send(m message) {
	if p.toGuard == nil {
		return
	}
	if err := json.NewEncoder(p.toGuard).Encode(m); errors.Is(err, syscall.EPIPE) {
		syscall.Exit(1) // the guard is gone, and its successor needs the locks
	}
}

// Replace ends this process in favor of the program that should run now. It returns only if that fails.
func (p *Process) Replace(key string, variables []string) error {
	if p.toGuard != nil {
		p.send(message{Event: eventRestart, Key: &key})
		syscall.Exit(0)
	}
	env := slices.Concat(os.Environ(), variables, []string{api.RestartedVariable + "=1"})
	err := p.execve(p.Installed, os.Args, env)
	if p.Base.Dir != "" { // a stored program can do without the installed one
		err = p.execve("/proc/self/exe", os.Args, append(env, p.variable(p.Base, 0)))
	}
	return err
}

// UpgradedDataDir returns the data directory of a node that has a confirmed program and has run since the machine
// booted, or "". It does not touch the data disk.
func UpgradedDataDir(runDir string) string {
	dir, _ := os.Readlink(filepath.Join(runDir, markerName))
	return dir
}

// loadState is Dir.load, except that the loss of the state does not hide an upgrade for which this program is too old.
func (p *Process) loadState(d Dir) (upgrade.State, error) {
	state, err := d.load()
	if err == nil {
		return state, nil
	}
	if confirmed := d.guessConfirmed(p.Base); confirmed.Exists() {
		return upgrade.State{Confirmed: confirmed}, nil
	}
	return state, err
}

func (p *Process) loadStateUnlessStalled(d Dir) (upgrade.State, error) {
	return within(readTimeout, func() (upgrade.State, error) { return p.loadState(d) })
}

// Successor returns the confirmed program if it runs in place of this one.
func (p *Process) Successor(d Dir) (upgrade.Program, bool) {
	if p.Protocol != 0 { // the choice has been made
		return upgrade.Program{}, false
	}
	state, _ := p.loadStateUnlessStalled(d)
	return state.Confirmed, state.Confirmed.Supersedes(p.Base.Build())
}

// ErrTooOld means that the confirmed program is lost, and that this one must not open its data.
var ErrTooOld = errors.New("cannot read its data")

// Exec checks a confirmed program, and replaces this process with it. It returns only if that fails.
// The digest is enough: the signature was checked for the trial, and its key may have been retired since.
func (p *Process) Exec(d Dir, confirmed upgrade.Program, timeout time.Duration) error {
	program, err := within(timeout, func() (*release.Program, error) { return d.open(confirmed, release.OpenIntact) })
	if err == nil {
		err = p.execve(program.Path(), os.Args, append(os.Environ(), p.variable(confirmed, 0)))
		err = errors.Join(err, program.Close())
	}
	remedy := "install the package of " + confirmed.Version
	if errors.Is(err, stall.ErrStalled) { // the digest takes a while on a healthy disk, too
		remedy = "try again, or " + remedy
		err = fmt.Errorf("this node was upgraded to %s, but checking that program took more than %s; "+
			"the machine is overloaded, or %w", confirmed.Version, timeout, err)
	} else {
		err = fmt.Errorf("this node was upgraded to %s, which cannot be run: %w", confirmed.Version, err)
	}
	statement := release.Statement{Build: confirmed.Build(), RollbackTo: confirmed.RollbackTo}
	if statement.CheckRollback(p.Base.Version) != nil {
		return fmt.Errorf("%w; %s %w, so %s", err, p.Base.Version, ErrTooOld, remedy)
	}
	return err
}
