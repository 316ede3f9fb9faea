// Package hosttest is the conformance suite of host.Tasks. The real host and the simulated one both pass it, so that
// what the simulation finds holds for real nodes.
package hosttest

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
)

// patience is how long a busy machine may take for something that should happen at once.
const patience = 2 * time.Minute

// Machine is a host, with the means to disturb it and to check what it reports.
type Machine interface {
	host.Tasks
	// Task returns a task with UID 1 and Attempt 1 that runs a program.
	Task(name string, p Program) host.Task
	// Now reads the machine's clock, and Pause lets a moment pass on it.
	Now() time.Time
	Pause()
	// KillWarren is kill -9. PowerOff ends all other processes, too. StartWarren follows either.
	KillWarren()
	PowerOff()
	StartWarren()
	// Process looks at the process of an attempt that was Running, and Finish makes it exit with code 0. Both work
	// without warren.
	Process(host.State) Process
	Finish(host.State)
	// Leftovers returns what tasks have left on a machine that reports none.
	Leftovers() []string
}

// Program is how a task behaves.
type Program string

// The values of Program.
const (
	Serves     Program = "serves"   // exits with CodeStopped at its stop signal
	Lingers    Program = "lingers"  // goes on after its stop signal
	Succeeds   Program = "succeeds" // exits with code 0
	Crashes    Program = "crashes"  // exits with CodeCrashed
	Hangs      Program = "hangs"    // fails its liveness check
	IsInvalid  Program = "invalid"  // can never run
	FailsStart Program = "fails"    // cannot be started, through no fault of its own
	LacksImage Program = "lacks"    // has an image that cannot be pulled
)

// The exit codes of programs.
const (
	CodeCrashed = 3
	CodeStopped = 143
	codeKilled  = 137
)

// Process is what the kernel knows about the process of a Program that Serves or Lingers.
type Process string

// The values of Process.
const (
	Loading   Process = "loading" // it would miss a signal
	Working   Process = "working"
	Signalled Process = "signalled" // it has got its stop signal
	Gone      Process = "gone"
)

// Run checks a kind of host. open returns a machine without tasks, on which warren has been started. Since each test
// ends with nothing left, that may be the same machine each time.
func Run(t *testing.T, open func(*testing.T) Machine) {
	tests := []struct {
		name string
		run  func(*suite)
	}{
		{"RunExitRemove", runExitRemove},
		{"NextAttempt", nextAttempt},
		{"AttemptZero", attemptZero},
		{"OtherUID", otherUID},
		{"Ended", ended},
		{"Resumed", resumed},
		{"Admission", admission},
		{"MissingImage", missingImage},
		{"GraceAndKill", graceAndKill},
		{"FailedLiveness", failedLiveness},
		{"FailedStarts", failedStarts},
		{"Adoption", adoption},
		{"InterruptedStop", interruptedStop},
		{"Reboot", reboot},
	}
	for _, test := range tests {
		passed := t.Run(test.name, func(t *testing.T) {
			s := &suite{T: t, Machine: open(t)}
			test.run(s)
			s.removeAll()
		})
		if !passed { // what it has left would fail the others
			return
		}
	}
}

// suite is one test with its machine.
type suite struct {
	*testing.T
	Machine
}

// task returns a task whose grace period outlasts the test, so that a missing stop signal shows.
func (s *suite) task(name string, p Program) host.Task {
	return withGrace(s.Task(name, p), time.Hour)
}

func withGrace(t host.Task, grace time.Duration) host.Task {
	t.Template.StopGracePeriod = new(meta.Duration(grace))
	return t
}

func (s *suite) set(tasks ...host.Task) {
	s.Helper()
	if err := s.Set(s.Context(), tasks); err != nil {
		s.Fatal(err)
	}
}

func (s *suite) until(what string, ok func() bool) {
	s.Helper()
	for deadline := s.Now().Add(patience); !ok(); s.Pause() {
		if s.Now().After(deadline) {
			states, err := s.Observe(s.Context())
			s.Fatalf("timed out waiting until %s: states %+v, error %v, leftovers %q", what, states, err, s.Leftovers())
		}
	}
}

// states returns the first observation that the host gives.
func (s *suite) states() (all []host.State) {
	s.Helper()
	s.until("the host is ready", func() bool {
		var err error
		all, err = s.Observe(s.Context())
		if err != nil && !errors.Is(err, host.ErrNotReady) {
			s.Fatal(err)
		}
		return err == nil
	})
	return all
}

// state returns the state of exactly this attempt, or the zero value.
func (s *suite) state(t host.Task) host.State {
	s.Helper()
	for _, state := range s.states() {
		if state.Name == t.Name && state.UID == t.UID && state.Attempt == t.Attempt {
			return state
		}
	}
	return host.State{}
}

// await waits for a phase. The first result of an attempt has to be the right one, since the agent acts on it.
func (s *suite) await(t host.Task, phase host.Phase, reason string) (got host.State) {
	s.Helper()
	s.until(fmt.Sprintf("%s is %s with reason %q", t.Name, phase, reason), func() bool {
		s.Helper()
		got = s.state(t)
		matches := got.Phase == phase && got.Reason == reason
		if !matches && slices.Contains([]host.Phase{host.Exited, host.Failed, host.Rejected}, got.Phase) {
			s.Fatalf("got %+v, want %s with reason %q", got, phase, reason)
		}
		return matches
	})
	return got
}

func (s *suite) awaitRunning(t host.Task) host.State {
	s.Helper()
	got := s.await(t, host.Running, "")
	s.awaitProcess(got, Working)
	return got
}

func (s *suite) awaitExit(t host.Task, reason string, code int) host.State {
	s.Helper()
	got := s.await(t, host.Exited, reason)
	s.expect(got, got.ExitCode == code, fmt.Sprint("exit code ", code))
	s.expect(got, got.PID == 0 && !got.ExitedAt.IsZero(), "no PID, and the time of its exit")
	return got
}

func (s *suite) awaitProcess(of host.State, oneOf ...Process) {
	s.Helper()
	s.until(fmt.Sprint("the process of ", of.Name, " is ", oneOf), func() bool { return slices.Contains(oneOf, s.Process(of)) })
}

func (s *suite) expect(got host.State, ok bool, want string) {
	s.Helper()
	if !ok {
		s.Errorf("got %+v, want %s", got, want)
	}
}

func (s *suite) expectProcess(of host.State, want Process) {
	s.Helper()
	if got := s.Process(of); got != want {
		s.Errorf("the process of %s is %s, want %s", of.Name, got, want)
	}
}

func (s *suite) restart() {
	s.KillWarren()
	s.StartWarren()
}

func (s *suite) removeAll() {
	s.Helper()
	s.set()
	s.until("nothing is left", func() bool { return len(s.states()) == 0 && len(s.Leftovers()) == 0 })
}
