package lifecycle

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// These tests have what package hosttest cannot bring about on a real machine, or could only by waiting.

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// scene is a host for one container, whose actions take no time.
type scene struct {
	c        *Container
	wanted   Wanted
	now      time.Time
	last     Step
	failures map[Action]error // each happens once
	calls    []string         // of the Driver, with their times
	warnings []string
}

func newScene(t host.Task) *scene {
	t.Name, t.UID, t.Attempt = "web", 1, 1
	return &scene{c: New(&t), wanted: Wanted{Task: &t, Known: true}, now: epoch, failures: map[Action]error{}}
}

// post performs actions until there is none.
func (s *scene) post(events ...Event) {
	for {
		s.last = s.c.Next(s.wanted, events, s.now)
		for _, e := range s.last.Events {
			s.warnings = append(s.warnings, e.Reason)
		}
		if s.last.Verb == Idle || s.last.Verb == Forget {
			return
		}
		if methods[s.last.Verb] != nil {
			s.calls = append(s.calls, fmt.Sprint(s.last.Verb, "@", s.now.Sub(epoch)))
		}
		if s.last.Verb == Start {
			s.c.PID = 1
		}
		events = []Event{Done{Err: s.failures[s.last.Action]}}
		delete(s.failures, s.last.Action)
	}
}

// pass lets time pass, and fires the timers in it.
func (s *scene) pass(d time.Duration) {
	end := s.now.Add(d)
	for !s.last.Timer.IsZero() && !s.last.Timer.After(end) {
		s.now = s.last.Timer
		s.post()
	}
	s.now = end
}

func (s *scene) change(edit func(*host.Task)) {
	s.wanted.Task = new(*s.wanted.Task)
	edit(s.wanted.Task)
	s.post()
}

func (s *scene) end() { s.change(func(t *host.Task) { t.Ended = true }) }

func (s *scene) expect(t *testing.T, calls string, phase host.Phase, reason string) {
	t.Helper()
	if got := strings.Join(s.calls, " "); got != calls {
		t.Errorf("calls = %q, want %q", got, calls)
	}
	if got := s.last.State; got.Phase != phase || got.Reason != reason {
		t.Errorf("state = %s with reason %q, want %s with %q", got.Phase, got.Reason, phase, reason)
	}
}

func TestEndOfARunningProcess(t *testing.T) {
	const stop = "store@0s pre-stop@0s "
	for _, test := range []struct {
		name     string
		hasHook  bool
		within   string
		play     func(*scene)
		calls    string
		phase    host.Phase
		reason   string
		code     int
		cold     bool
		warnings []string
	}{{
		name: "preStop counts against the grace period", hasHook: true,
		play:  func(s *scene) { s.end(); s.pass(3 * time.Second); s.post(HookEnded{}); s.pass(7 * time.Second) },
		calls: stop + "signal@3s kill@10s", phase: host.Stopping,
	}, {
		name: "preStop uses up the grace period", hasHook: true,
		play: func(s *scene) {
			s.end()
			s.pass(11 * time.Second)
			s.post(HookEnded{"was killed"})
			s.pass(time.Second)
		},
		calls: stop + "signal@10s kill@12s", phase: host.Stopping, warnings: []string{host.ReasonPreStop},
	}, {
		name: "preStop fails", hasHook: true,
		play:  func(s *scene) { s.end(); s.post(HookEnded{"has failed"}) },
		calls: stop + "signal@0s", phase: host.Stopping, warnings: []string{host.ReasonPreStop},
	}, {
		name: "NoGrace ends the hook and the grace period", hasHook: true,
		play:  func(s *scene) { s.end(); s.pass(time.Second); s.wanted.NoGrace = true; s.post() },
		calls: stop + "signal@1s kill@1s", phase: host.Stopping,
	}, {
		name:  "a process that outlasts SIGKILL is abandoned",
		play:  func(s *scene) { s.end(); s.pass(time.Hour) },
		calls: stop + "signal@0s kill@10s abandon@20s store@20s delete@20s",
		phase: host.Exited, reason: host.ReasonStopped, code: CodeKilled,
	}, {
		name: "a stop goes on after failures, and repeats Abandon",
		play: func(s *scene) {
			for _, verb := range []Verb{Store, PreStop, Signal, Kill, Abandon} {
				s.failures[Action{Verb: verb}] = errors.New("input/output error")
			}
			s.end()
			s.pass(time.Hour)
		},
		calls: stop + "signal@0s kill@10s abandon@20s abandon@30s store@30s delete@30s",
		phase: host.Exited, reason: host.ReasonStopped, code: CodeKilled,
	}, {
		name:  "a dying process has no result yet, and is not unhealthy",
		play:  func(s *scene) { s.post(Dying{}, Unhealthy{}); s.pass(time.Hour) },
		phase: host.Stopping, reason: host.ReasonExited,
	}, {
		name:  "a dying process keeps its own exit code",
		play:  func(s *scene) { s.post(Dying{Exit: &Exit{Code: 4}}); s.post(Exit{Code: CodeKilled, Lost: "no shim"}) },
		calls: "store@0s delete@0s", phase: host.Exited, reason: host.ReasonExited, code: 4,
	}, {
		name:  "a process that dies for its hung shim is lost",
		play:  func(s *scene) { s.post(Dying{IsLost: true}) },
		phase: host.Stopping, reason: host.ReasonLost,
	}, {
		name:  "the disk limit shortens the grace period",
		play:  func(s *scene) { s.post(OverDiskLimit{}); s.pass(2 * time.Second); s.post(Exit{Code: CodeKilled}) },
		calls: stop + "signal@0s kill@2s store@2s delete@2s",
		phase: host.Exited, reason: host.ReasonDiskLimit, code: CodeKilled, warnings: []string{host.ReasonDiskLimit},
	}, {
		name:  "a full emptyDir rejects the task",
		play:  func(s *scene) { s.post(EmptyDirFull{}); s.post(Exit{}) },
		calls: stop + "signal@0s delete@0s",
		phase: host.Rejected, reason: host.ReasonDiskLimit, warnings: []string{host.ReasonDiskLimit},
	}, {
		name:  "renumbering stops a process",
		play:  func(s *scene) { s.post(Renumbered{}); s.post(Exit{}) },
		calls: stop + "signal@0s store@0s delete@0s", phase: host.Exited, reason: host.ReasonRenumbered, cold: true,
	}, {
		name:  "renumbering keeps the result of a job",
		play:  func(s *scene) { s.post(Exit{}); s.post(Renumbered{}) },
		calls: "store@0s delete@0s", phase: host.Exited, reason: host.ReasonExited,
	}, {
		name: "renumbering revokes the result of an init container", within: "main",
		play:  func(s *scene) { s.post(Exit{}); s.post(Renumbered{}) },
		calls: "store@0s delete@0s store@0s", phase: host.Exited, reason: host.ReasonRenumbered, cold: true,
	}} {
		t.Run(test.name, func(t *testing.T) {
			s := newScene(host.Task{Within: test.within})
			if test.hasHook {
				s.c.PreStop = []string{"drain"}
			}
			s.post()
			s.calls = nil
			test.play(s)
			s.expect(t, test.calls, test.phase, test.reason)
			if got := s.last.State; got.ExitCode != test.code || got.Cold != test.cold {
				t.Errorf("exit code = %d, Cold = %t; want %d and %t", got.ExitCode, got.Cold, test.code, test.cold)
			}
			if !slices.Equal(s.warnings, test.warnings) {
				t.Errorf("warnings = %q, want %q", s.warnings, test.warnings)
			}
		})
	}
}

func TestEndOfAWait(t *testing.T) {
	for _, test := range []struct {
		name       string
		play       func(*scene)
		calls      string
		phase      host.Phase
		reason     string
		startsOver bool
	}{{
		name: "its timer", play: func(s *scene) { s.pass(time.Hour) },
		calls: "start@1m0s", phase: host.Running,
	}, {
		name: "a change of the resource", play: func(s *scene) { s.post() },
		calls: "start@1s", phase: host.Running,
	}, {
		name: "another image", play: func(s *scene) { s.change(func(t *host.Task) { t.Template.Image = "web:2" }) },
		calls: "start@1s", phase: host.Running, startsOver: true,
	}, {
		name: "renumbering", play: func(s *scene) { s.post(Renumbered{}) },
		calls: "start@1s", phase: host.Running, startsOver: true,
	}, {
		name: "the end of the task", play: (*scene).end,
		phase: host.Failed, reason: host.ReasonStopped,
	}, {
		name: "its removal", play: func(s *scene) { s.wanted.Task = nil; s.post() },
		calls: "remove@1s", phase: host.Stopping,
	}} {
		t.Run(test.name, func(t *testing.T) {
			s := newScene(host.Task{})
			s.failures[Action{Acquire, Devices}] = Wait{Retry: time.Minute, Phase: host.Creating, Reason: "Busy"}
			s.post()
			s.pass(time.Second)
			s.expect(t, "", host.Creating, "Busy")
			s.failures[Action{Acquire, Network}] = nil // stays unless the network is acquired again
			test.play(s)
			s.expect(t, test.calls, test.phase, test.reason)
			if got := len(s.failures) == 0; got != test.startsOver {
				t.Errorf("starts over = %t, want %t", got, test.startsOver)
			}
		})
	}
}

func TestSupersedes(t *testing.T) {
	const found = "sha256:1"
	for name, test := range map[string]struct {
		old, task *host.Task
		want      bool
	}{
		"still unwanted":   {nil, nil, false},
		"adopted":          {nil, &host.Task{}, true},
		"removed":          {&host.Task{}, nil, true},
		"equal":            {&host.Task{}, &host.Task{}, false},
		"admitted":         {&host.Task{}, &host.Task{Admitted: netip.MustParseAddr("10.0.1.2")}, false},
		"another standing": {&host.Task{}, &host.Task{Standing: host.Standing{Priority: 1}}, false},
		"update lock":      {&host.Task{}, &host.Task{TakeUpdateLock: true}, false},
		"its own digest":   {&host.Task{}, &host.Task{ImageDigest: found}, false},
		"another digest":   {&host.Task{}, &host.Task{ImageDigest: "sha256:2"}, true},
		"a moved tag":      {&host.Task{ImageDigest: "sha256:2"}, &host.Task{ImageDigest: found}, true},
		"another template": {&host.Task{}, &host.Task{Template: v1.TaskTemplate{User: "web"}}, true},
	} {
		if got := Supersedes(test.task, test.old, found); got != test.want {
			t.Errorf("%s: Supersedes = %t, want %t", name, got, test.want)
		}
	}
}
