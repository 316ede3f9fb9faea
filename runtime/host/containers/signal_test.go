package containers

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

func TestAsksFor(t *testing.T) {
	const status = "Name:\tx\nSigBlk:\t0000000000000200\nSigIgn:\t0000000000001000\nSigCgt:\t0000000180004002\n"
	for sig, want := range map[syscall.Signal]bool{
		syscall.SIGTERM: true, syscall.SIGINT: true, syscall.SIGPIPE: true, syscall.SIGUSR1: false, syscall.SIGHUP: false, 33: true, 64: false,
	} {
		if got := inSignalMasks(status, sig, "SigIgn", "SigCgt"); got != want {
			t.Errorf("%s: %t, want %t", sig, got, want)
		}
	}
}

func TestHandles(t *testing.T) {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGUSR2)
	defer signal.Stop(c)
	if !handlesSignal(os.Getpid(), syscall.SIGUSR2) {
		t.Error("a handler of ours is not seen")
	}
	if !handlesSignal(1<<30, syscall.SIGUSR2) {
		t.Error("a process that is no more is waited for")
	}
}

// A process that runs on while the clock is set back does not stay young for hours.
func TestYouthAfterClockSetBack(t *testing.T) {
	sleeper := exec.Command("sleep", "60") // has no handler
	if err := sleeper.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sleeper.Process.Kill(); _ = sleeper.Wait() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := host.State{PID: sleeper.Process.Pid, StartedAt: time.Now().Add(time.Hour).Round(0)}
	if awaitHandler(ctx, nil, s, syscall.SIGTERM); ctx.Err() != nil {
		t.Error("its signal waits for the clock")
	}
}
