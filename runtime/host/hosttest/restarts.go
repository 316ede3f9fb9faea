package hosttest

import (
	"fmt"
	"reflect"
	"time"

	"warren.io/warren/runtime/host"
)

// expectSame compares two states of one attempt.
func (s *suite) expectSame(got, want host.State) {
	s.Helper()
	// An adopted process has its time from the kernel, which counts in ticks, and from before the start was complete.
	if !got.StartedAt.IsZero() && got.StartedAt.Before(want.StartedAt.Add(20*time.Millisecond)) {
		got.StartedAt = want.StartedAt
	}
	if got.ExitedAt.Equal(want.ExitedAt) { // in whatever time zone
		got.ExitedAt = want.ExitedAt
	}
	s.expect(got, reflect.DeepEqual(got, want), fmt.Sprintf("%+v", want))
}

// A restart remembers a failure, whose time delays the next attempt. It forgets a rejection, since warren may now have
// settings that allow the task.
func failedStarts(s *suite) {
	refused, invalid := s.task("refused", FailsStart), s.task("invalid", IsInvalid)
	refused.Attempt, refused.Failures = 4, 3
	s.set(refused, invalid)
	failure := s.await(refused, host.Failed, host.ReasonStartFailed)
	s.expect(failure, failure.Message != "" && !failure.ExitedAt.IsZero(), "the cause and the time")
	rejection := s.await(invalid, host.Rejected, host.ReasonInvalidSpec)
	s.expect(rejection, rejection.Message != "", "the cause")

	s.restart()
	s.expectSame(s.state(refused), failure)
	allowed := s.task("invalid", Serves)
	s.set(refused, allowed)
	s.awaitRunning(allowed)
	s.expectSame(s.state(refused), failure)
}

func adoption(s *suite) {
	web, job := s.task("web", Serves), s.task("job", Crashes)
	early, late := s.task("early", Serves), s.task("late", Serves)
	web.Attempt, web.Failures, web.Earlier = 7, 3, true
	s.set(web, job, early, late)
	running, exited := s.awaitRunning(web), s.awaitExit(job, host.ReasonExited, CodeCrashed)
	endsEarly, endsLate := s.awaitRunning(early), s.awaitRunning(late)
	expectUntouched := func() {
		s.Helper()
		s.expectSame(s.state(web), running)
		s.expectSame(s.state(job), exited)
		s.expectProcess(running, Working)
	}

	s.KillWarren()
	s.Finish(endsEarly)
	s.awaitProcess(endsEarly, Gone)
	s.StartWarren()
	expectUntouched()
	s.awaitExit(early, host.ReasonExited, 0)

	// Before the first Set, the host follows its processes and removes nothing.
	s.Finish(endsLate)
	s.awaitExit(late, host.ReasonExited, 0)
	expectUntouched()

	s.set(web, job)
	s.until("the others are removed", func() bool { return len(s.states()) == 2 })
	expectUntouched()
}

// A process that exits with code 0 after its stop signal has not succeeded, even if warren was killed in between.
func interruptedStop(s *suite) {
	const grace = 2 * time.Second
	slow := s.task("slow", Lingers)
	stuck, removed := withGrace(s.task("stuck", Lingers), grace), withGrace(s.task("removed", Lingers), time.Hour)
	s.set(slow, stuck, removed)
	processes := []host.State{s.awaitRunning(slow), s.awaitRunning(stuck), s.awaitRunning(removed)}
	slow.Ended, stuck.Ended = true, true
	s.set(slow, stuck)
	for _, p := range processes {
		s.awaitProcess(p, Signalled, Gone) // on a busy machine, the test may miss a whole grace period
	}

	s.KillWarren()
	s.Finish(processes[0])
	s.Finish(processes[2])
	s.awaitProcess(processes[0], Gone)
	s.StartWarren()
	s.awaitExit(slow, host.ReasonStopped, 0)
	s.awaitExit(stuck, host.ReasonStopped, codeKilled)
	s.awaitExit(removed, host.ReasonLost, 0) // after a stop of the whole node, it would be wanted again
	s.removeAll()
	s.expectProcess(processes[2], Gone)
}

func reboot(s *suite) {
	web, setup, job := s.task("web", Serves), s.task("setup", Succeeds), s.task("job", Crashes)
	setup.Within = web.Name
	s.set(web, setup, job)
	before := s.awaitRunning(web)
	s.awaitExit(setup, host.ReasonExited, 0)
	result := s.awaitExit(job, host.ReasonExited, CodeCrashed)

	s.PowerOff()
	s.StartWarren()
	result.Cold = true
	s.expectSame(s.state(job), result)
	for _, t := range []host.Task{web, setup} { // what an init container has set up is lost, too
		got := s.await(t, host.Exited, host.ReasonLost)
		s.expect(got, got.Cold, "Cold")
	}

	web.Attempt, setup.Attempt = 2, 2
	s.set(web, setup, job)
	s.awaitExit(setup, host.ReasonExited, 0)
	got := s.awaitRunning(web)
	s.expect(got, !got.Cold && got.Address == before.Address, "not Cold, and the address "+before.Address.String())
	s.expectSame(s.state(job), result)
}
