// Package freezer freezes the processes of control groups for a moment, and never for longer: a small process of warren's own program thaws them when
// the one that froze them exits, for whatever reason.
package freezer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/osfile"
)

// Command is the argument that makes warren the process that thaws the others.
const Command = "thaw"

// MaxFreeze is how long processes may be frozen, whatever happens.
const MaxFreeze = time.Minute

// ErrThawed is returned if processes were thawed before the work was done.
var ErrThawed = errors.New("tasks were thawed before the operation finished")

// control is the kernel's interface for freezing a group.
type control struct {
	file, on, off     string // written to freeze and to thaw
	stateFile, frozen string // where the kernel reports that all processes are frozen, and how
}

// findControls finds the controls in directories of control groups, some of which may be in hierarchies that cannot freeze. If the machine has both
// versions of control groups, only version 1 is used: version 2 would wait forever for a process that version 1 has frozen.
func findControls(dirs []string) (all []control) {
	for _, dir := range dirs {
		if l := (control{filepath.Join(dir, "freezer.state"), "FROZEN", "THAWED", filepath.Join(dir, "freezer.state"), "FROZEN"}); osfile.Exists(l.file) {
			all = append(all, l)
		}
	}
	if len(all) > 0 {
		return all
	}
	for _, dir := range dirs {
		if l := (control{filepath.Join(dir, "cgroup.freeze"), "1", "0", filepath.Join(dir, "cgroup.events"), "frozen 1"}); osfile.Exists(l.file) {
			all = append(all, l)
		}
	}
	return all
}

func (l control) set(to string) error {
	err := os.WriteFile(l.file, []byte(to), 0)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENODEV) {
		return nil // the group is gone, with everything in it
	}
	return err
}

func (l control) isFrozen() bool {
	text, err := os.ReadFile(l.stateFile)
	return err != nil || strings.Contains(string(text), l.frozen)
}

// freezing is held by the one WhileFrozen that runs. Otherwise the first of two to end would thaw what the other one needs frozen.
var freezing = make(chan struct{}, 1)

// WhileFrozen does work while all processes in some control groups, given by their directories, are frozen. It returns how long that was, and fails
// if they were thawed before the end.
func WhileFrozen(ctx context.Context, dirs []string, work func(context.Context) error) (took time.Duration, err error) {
	all := findControls(dirs)
	if len(all) == 0 {
		if len(dirs) > 0 {
			return 0, errors.New("this machine's kernel cannot freeze processes (control group freezer)")
		}
		return 0, work(ctx)
	}
	if !chans.Send(ctx, freezing, struct{}{}) {
		return 0, context.Cause(ctx)
	}
	defer func() { <-freezing }()
	ctx, cancel := context.WithTimeoutCause(ctx, MaxFreeze*9/10, fmt.Errorf("processes would have been frozen for more than %s", MaxFreeze*9/10))
	defer cancel()
	end, err := startGuard(ctx, dirs)
	if err != nil {
		return 0, err
	}
	defer end()
	began := time.Now()
	defer func() {
		for _, l := range all {
			err = errors.Join(err, l.set(l.off))
		}
		took = time.Since(began)
	}()
	if err := freezeAll(ctx, all); err != nil {
		return 0, fmt.Errorf("freeze processes: %w", err)
	}
	if err := work(ctx); err != nil {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		return 0, err
	}
	for _, l := range all {
		if !l.isFrozen() {
			return 0, ErrThawed
		}
	}
	return 0, nil
}

// freeze returns when all processes are frozen, which may take several attempts with version 1.
func (l control) freeze(ctx context.Context) error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		if err := l.set(l.on); err != nil {
			return err
		}
		if l.isFrozen() {
			return nil
		}
		if !chans.Wait(ctx, tick.C) {
			return context.Cause(ctx)
		}
	}
}

// startGuard starts the process that thaws everything when this one exits, and waits until it is ready.
func startGuard(ctx context.Context, dirs []string) (end func(), err error) {
	c := exec.Command("/proc/self/exe", append([]string{Command}, dirs...)...) //nolint:noctx // it outlives this process
	c.Env = []string{"GOMAXPROCS=1"}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	hold, err := c.StdinPipe()
	if err != nil {
		return nil, err
	}
	ready, err := c.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.Start(); err != nil {
		return nil, fmt.Errorf("start warren %s: %w", Command, err)
	}
	end = func() {
		_ = hold.Close()
		_ = c.Wait()
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Process.Kill() })
	defer stop()
	if _, err := bufio.NewReader(ready).ReadString('\n'); err != nil {
		end()
		return nil, fmt.Errorf("start warren %s: it exited immediately", Command)
	}
	return end, nil
}

// Guard implements `warren thaw DIR...`: it thaws the processes of groups when in ends, or after MaxFreeze.
func Guard(dirs []string, in io.Reader, out io.Writer) error {
	ended := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, in)
		close(ended)
	}()
	if _, err := fmt.Fprintln(out, "ready"); err != nil {
		return err
	}
	select {
	case <-ended:
	case <-time.After(MaxFreeze):
	}
	return Thaw(dirs)
}

// Thaw thaws all processes of control groups.
func Thaw(dirs []string) (err error) {
	for _, l := range findControls(dirs) {
		err = errors.Join(err, l.set(l.off))
	}
	return err
}
