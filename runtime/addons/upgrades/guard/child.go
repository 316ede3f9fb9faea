package guard

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/node/api"
)

// child is a process of the program on trial, as its guard sees it.
type child struct {
	*launcher
	trial  upgrade.Trial
	socket *os.File
	key    string
	notes  sync.WaitGroup // in the background, since a child that hangs may hold the lock of the state

	stopping, restarting, confirmed bool
	announcedStop, wasKilled        bool // the latter by somebody else than the guard
	diskWasBroken, diskWasSlow      bool
	lastWords                       string
	exitError                       error
}

// run returns when the process has ended, with nil if that was in order.
func (c *child) run(ctx context.Context) *verdict {
	runtime.LockOSThread() // the kernel kills the child when the thread that started it ends
	defer runtime.UnlockOSThread()
	defer c.notes.Wait()
	program, err := c.dir.openSigned(c.trial.Program, c.KeysFile)
	if err != nil {
		return c.judgeError(ctx, fmt.Errorf("it was not run: %w", err))
	}
	defer program.Close()
	cmd, pipe, err := c.start(program.Path())
	if err != nil {
		return c.judgeError(ctx, fmt.Errorf("it did not start: %w", err))
	}
	defer pipe.Close()
	c.Log.Info("guarding the trial of a new program", "version", c.trial.Version, "pid", cmd.Process.Pid)
	debug.FreeOSMemory()
	c.watchdog.begin(c.trial, c.limits)

	messages := make(chan message)
	exited := make(chan error, 1)
	go readMessages(pipe, messages)
	go func() {
		exited <- cmd.Wait()
		_ = pipe.SetReadDeadline(time.Now().Add(2 * time.Second)) // a process that it has left may have the pipe
	}()
	v := c.watch(ctx, cmd.Process, messages, exited)
	for m := range messages {
		c.hear(m)
	}
	c.wasKilled = v == nil && diedOfKill(cmd.ProcessState)
	if ctx.Err() != nil {
		c.noteStop()
		c.exitError = nil // the signal may have come before it could handle one
	}
	switch {
	case v != nil:
		return v
	case c.restarting:
		return c.watchdog.restarted()
	case c.endedByStop():
		return nil
	case c.lastWords != "":
		return c.judgeError(ctx, fmt.Errorf("%s (%s): %s", c.howItEnded(), cmd.ProcessState, c.lastWords))
	default:
		return c.judgeError(ctx, fmt.Errorf("%s (%s)", c.howItEnded(), cmd.ProcessState))
	}
}

// endedByStop reports whether a stop explains the end of the process. It may be the other way round: by default systemd
// stops a unit in which the kernel has killed a process for lack of memory, and then starts it again.
func (c *child) endedByStop() bool { return c.announcedStop || c.stopping && !c.wasKilled }

func diedOfKill(p *os.ProcessState) bool {
	if p == nil {
		return false
	}
	status, _ := p.Sys().(syscall.WaitStatus)
	return status.Signal() == syscall.SIGKILL
}

// judgeError blames the program for an error, unless the machine explains it.
// Even then it counts a little, or a node could restart for one attempt without end.
func (c *child) judgeError(ctx context.Context, err error) *verdict {
	switch {
	case isMachineFault(err):
		return &verdict{blame: upgrade.Possible, message: "the machine had a fault, so " + err.Error()}
	case c.DiskBroken(ctx):
		return &verdict{blame: upgrade.Possible, message: "the data disk was broken, and " + err.Error()}
	}
	return failure("%v", err)
}

// isMachineFault reports whether a disk has failed, or the kernel has run out of something.
func isMachineFault(err error) bool {
	switch errno, _ := errors.AsType[syscall.Errno](err); errno {
	case syscall.EIO, syscall.ENXIO, syscall.ENODEV, syscall.ENOMEDIUM, syscall.EUCLEAN, syscall.EBADMSG,
		syscall.ENOMEM, syscall.EAGAIN, syscall.ENFILE:
		return true
	}
	return false
}

func (c *child) howItEnded() string {
	if c.watchdog.hasRun {
		return "it crashed"
	}
	return "it did not start"
}

func (c *child) start(path string) (*exec.Cmd, *os.File, error) {
	key, err := keyPipe(c.key)
	if err != nil {
		return nil, nil, err
	}
	defer key.Close()
	from, to, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer to.Close()
	cmd := &exec.Cmd{
		Path: path, Args: os.Args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		ExtraFiles:  []*os.File{to, c.socket},
		Env:         append(os.Environ(), c.self.variable(c.self.Base, 3), api.SocketVariable+"=4", api.RestartedVariable+"=1"),
		SysProcAttr: &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL},
	}
	if c.key != "" {
		cmd.ExtraFiles = append(cmd.ExtraFiles, key)
		cmd.Env = append(cmd.Env, api.KeyVariable+"=5")
	}
	if err := cmd.Start(); err != nil {
		return nil, nil, errors.Join(err, from.Close())
	}
	return cmd, from, nil
}

// watch returns when the process has exited, with a verdict if it had to be killed.
func (c *child) watch(ctx context.Context, p *os.Process, messages <-chan message, exited <-chan error) (v *verdict) {
	ticker := time.NewTicker(c.limits.tick)
	defer ticker.Stop()
	for signaled := ctx.Done(); ; {
		select {
		case m, ok := <-messages:
			if !ok {
				messages = nil
			}
			c.hear(m)
		case <-signaled:
			signaled = nil
			c.noteStop()
			_ = p.Signal(syscall.SIGTERM) // fails if it has exited
		case <-ticker.C:
			if v = c.judge(ctx, p.Pid); v != nil {
				_ = p.Kill()
			}
		case c.exitError = <-exited:
			return v
		}
		if v != nil || c.confirmed {
			ticker.Stop()
		}
	}
}

func (c *child) judge(ctx context.Context, pid int) *verdict {
	w := &c.watchdog
	v := w.advance(w.isWorried() && isBusy(pid), w.isWorried() && c.LeaseEnding())
	if v != nil && !c.stopping && c.blamesDisk(ctx) {
		w.excuse()
		return nil
	}
	if w.wellFor == w.stable && w.last.Problem == "" {
		c.noteLater(func(t *upgrade.Trial) { t.Resets = 0 })
	}
	return v
}

// blamesDisk reports whether the disk is broken, so that the old program could not even start, or has only just
// recovered. That may have happened during the probe; but a disk that is always slow is an excuse only once.
func (c *child) blamesDisk(ctx context.Context) bool {
	began := time.Now()
	broken := c.DiskBroken(ctx)
	slow := time.Since(began) > time.Second
	recovered := c.diskWasBroken || slow && !c.diskWasSlow
	c.diskWasBroken, c.diskWasSlow = broken, slow
	return broken || recovered
}

func (c *child) hear(m message) {
	if m.Key != nil {
		c.key = *m.Key
	}
	switch m.Event {
	case eventAlive:
		c.watchdog.hear(m)
		if m.Problem == "" {
			c.diskWasBroken, c.diskWasSlow = false, false
		}
	case eventConfirmed:
		c.confirmed = true
		c.key = "" // it would become outdated
	case eventRestart:
		c.restarting = true
	case eventStop:
		c.announcedStop = true
		c.noteStop()
	case eventError:
		c.lastWords = m.Problem
	}
}

func (c *child) noteStop() {
	if !c.stopping && !c.confirmed {
		c.noteLater(func(t *upgrade.Trial) { t.Boot = "" })
	}
	c.stopping = true
}

func (c *child) noteLater(change func(*upgrade.Trial)) {
	c.notes.Go(func() {
		_, err := within(time.Minute, func() (any, error) { return nil, c.note(c.trial, change) })
		if err != nil {
			c.Log.Error(err, "cannot update the count of this machine's resets")
		}
	})
}

func readMessages(pipe io.Reader, to chan<- message) {
	defer close(to)
	for lines := bufio.NewReader(pipe); ; {
		line, _, err := lines.ReadLine() // a long one arrives in pieces
		if err != nil {
			return
		}
		var m message
		if json.Unmarshal(line, &m) == nil {
			m.Problem = shorten(m.Problem)
			to <- m
		}
	}
}

// shorten makes a text fit a status, and a message fit one atomic write to a pipe.
func shorten(text string) string {
	const limit = 500
	text = strings.Join(strings.Fields(text), " ")
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// passOn leaves the socket and the unlock key where whatever runs next looks for them.
func (c *child) passOn() error {
	err := errors.Join(os.Setenv(api.RestartedVariable, "1"), export(api.SocketVariable, c.socket))
	if err != nil || c.key == "" {
		return err
	}
	key, err := keyPipe(c.key)
	if err != nil {
		return err
	}
	defer key.Close()
	return export(api.KeyVariable, key)
}

// export sets a variable to a copy of a descriptor that survives exec.
func export(variable string, f *os.File) error {
	fd, err := syscall.Dup(int(f.Fd()))
	if err != nil {
		return fmt.Errorf("set %s: %w", variable, err)
	}
	return os.Setenv(variable, strconv.Itoa(fd))
}

func keyPipe(key string) (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	if _, err := w.WriteString(key); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}
