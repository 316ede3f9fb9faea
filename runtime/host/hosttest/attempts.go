package hosttest

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func runExitRemove(s *suite) {
	job, web := s.task("job", Crashes), s.task("web", Serves)
	s.set(web, job)
	exited, running := s.awaitExit(job, host.ReasonExited, CodeCrashed), s.awaitRunning(web)
	for _, got := range []host.State{exited, running} {
		s.expect(got, got.ImageDigest != "" && len(got.Platforms) > 0, "the digest and the platforms of its image")
		s.expect(got, got.Address.IsValid() && !got.StartedAt.IsZero(), "an address, and the time of its start")
	}
	first := s.states()[0]
	s.expect(first, first.Name == job.Name, "the states sorted by name")

	s.set(job)
	s.until("web is removed", func() bool { return len(s.states()) == 1 })
	s.expectProcess(running, Gone)
	s.expectSame(s.state(job), exited)
}

func nextAttempt(s *suite) {
	web := s.task("web", Crashes)
	s.set(web)
	first := s.awaitExit(web, host.ReasonExited, CodeCrashed)

	web = s.task("web", Serves)
	web.Attempt, web.Failures = 2, 1
	s.set(web)
	second := s.awaitRunning(web)
	s.expect(second, second.Failures == 1 && second.ExitCode == 0, "one failure, and no exit code")
	s.expect(second, second.Address == first.Address, "the address "+first.Address.String())

	web.Attempt++ // while the last one still runs
	s.set(web)
	third := s.awaitRunning(web)
	s.expect(third, third.Address == first.Address, "the address "+first.Address.String())
	s.expectProcess(second, Gone)
}

func attemptZero(s *suite) {
	web, unused := s.task("web", Serves), s.task("unused", Serves)
	web.Attempt, unused.Attempt = 0, 0
	prepare := func() {
		s.set(web, unused)
		for _, t := range []host.Task{web, unused} {
			got := s.await(t, host.Pulling, v1.ReasonPrepared)
			s.expect(got, got.ImageDigest != "" && got.PID == 0 && !got.Address.IsValid(), "only an image")
		}
	}
	prepare()
	s.restart()
	prepare()
	web.Attempt = 1
	s.set(web)
	s.awaitRunning(web)
}

func otherUID(s *suite) {
	web := s.task("web", Serves)
	web.Attempt = 5
	s.set(web)
	old := s.awaitRunning(web)
	web.UID, web.Attempt = 2, 1
	s.set(web)
	s.awaitRunning(web)
	s.expectProcess(old, Gone)
}

func ended(s *suite) {
	web, job, late := s.task("web", Serves), s.task("job", Crashes), s.task("late", Serves)
	s.set(web, job)
	s.awaitRunning(web)
	s.awaitExit(job, host.ReasonExited, CodeCrashed)
	web.Ended, job.Ended, late.Ended = true, true, true
	s.set(web, job, late)
	s.until("the addresses are free", func() bool { return !s.state(web).Address.IsValid() && !s.state(job).Address.IsValid() })
	s.awaitExit(web, host.ReasonStopped, CodeStopped)
	s.awaitExit(job, host.ReasonExited, CodeCrashed)
	got := s.await(late, host.Failed, host.ReasonStopped)
	s.expect(got, got.StartedAt.IsZero() && !got.Address.IsValid(), "that it never started")
}

func resumed(s *suite) {
	web := withGrace(s.task("web", Lingers), time.Hour)
	s.set(web)
	address := s.awaitRunning(web).Address
	web.Ended, web.MayResume, web.StopGrace = true, true, new(time.Duration(0))
	s.set(web)
	got := s.awaitExit(web, host.ReasonStopped, codeKilled)
	s.expect(got, got.Address == address, "that it keeps its address")

	web.Ended, web.MayResume, web.StopGrace, web.Attempt = false, false, nil, 2
	s.set(web)
	s.awaitRunning(web)
	web.StopGrace, web.Attempt = new(time.Duration(0)), 3
	s.set(web)
	s.Finish(s.awaitRunning(web))
}

func admission(s *suite) {
	web, job := s.task("web", Serves), s.task("job", Succeeds)
	web.NeedsAdmission = true
	s.set(web)
	s.until("web awaits admission", func() bool { return s.state(web).AwaitsAdmission })
	address := s.state(web).Address

	web.Admitted = address.Next()
	s.set(web, job)
	s.awaitExit(job, host.ReasonExited, 0) // web has had the time for a start
	got := s.state(web)
	s.expect(got, got.Phase == host.Creating && got.AwaitsAdmission, "that it waits for the admission of its own address")

	web.Admitted = address
	s.set(web)
	got = s.awaitRunning(web)
	s.expect(got, got.Address == address && !got.AwaitsAdmission, "the admitted address "+address.String())
}

func missingImage(s *suite) {
	web, removed := s.task("web", LacksImage), s.task("removed", LacksImage)
	s.set(web, removed)
	for _, t := range []host.Task{web, removed} {
		got := s.await(t, host.Pulling, host.ReasonImagePull)
		s.expect(got, got.Message != "", "the cause")
	}
	web = s.task("web", Serves) // the same attempt, since none has failed
	s.set(web)
	s.awaitRunning(web)
}

func graceAndKill(s *suite) {
	const grace = 500 * time.Millisecond
	slow, stuck := s.task("slow", Lingers), withGrace(s.task("stuck", Lingers), grace)
	s.set(slow, stuck)
	process := s.awaitRunning(slow)
	s.awaitRunning(stuck)

	began := s.Now()
	stuck.Ended = true
	s.set(stuck)
	got := s.awaitExit(stuck, host.ReasonStopped, codeKilled)
	s.expect(got, got.ExitedAt.Sub(began) >= grace, "that it had its whole grace period")

	s.await(slow, host.Stopping, "")
	s.awaitProcess(process, Signalled)
	s.Finish(process)
}

func failedLiveness(s *suite) {
	web := withGrace(s.task("web", Hangs), time.Second) // it may get the signal before it has a handler
	s.set(web)
	got := s.await(web, host.Exited, host.ReasonUnhealthy)
	s.expect(got, got.Message != "", "the cause")
}
