// Package leaseguard ends the writer of a volume with its lease, whichever of Warren's processes die or hang.
//
// The guard is a process of its own, beside the shim. It traces the writer with PTRACE_O_EXITKILL, so the kernel kills
// the writer when the guard ends. And it has a timer in the kernel that kills the guard, which it moves with each
// renewal of the lease. No other way lets the kernel end the first process of a PID namespace: that ignores the
// signals of files, and loses its parent-death signal when it changes its user.
package leaseguard

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/leases"
)

// Command is the first argument with which a program has to call Main.
const Command = "guard-lease"

const (
	// shimDelay lets the shim go first, and kernelDelay the guard: they also abort the writes to a file server. The next
	// writer waits five seconds longer than the lease.
	shimDelay, kernelDelay = time.Second, 2 * time.Second
	// checkInterval is how often the lease is read while the writer runs, and exitInterval how often afterwards.
	checkInterval, exitInterval = time.Second, 100 * time.Millisecond
	// A lease that lasts longer than unlimited has been lifted, since its volume no longer fails over.
	unlimited = 365 * 24 * time.Hour
)

// ErrUntraced means that the guard runs, but that the writer would survive its death.
var ErrUntraced = errors.New("cannot trace the task")

// Writer is the first process of a container with a lease.
type Writer struct {
	PID   int
	Lease string // the path of its file
	// LinkGroup, unless it is 0, is that of links in its network namespace which are deleted when the lease expires.
	LinkGroup uint32
}

// Start runs a guard in a program, unless the writer has one. It passes the guard's PID to keep, and returns when the
// writer is guarded.
func Start(program string, w Writer, keep func(pid int)) error {
	report, reported, err := os.Pipe()
	if err != nil {
		return err
	}
	defer report.Close()
	cmd := exec.Command(program, Command, "-pid", strconv.Itoa(w.PID), "-lease", w.Lease, "-link-group", fmt.Sprint(w.LinkGroup))
	cmd.Dir, cmd.Env, cmd.ExtraFiles = "/", append(os.Environ(), "GOMAXPROCS=1"), []*os.File{reported}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // signals from warren's terminal are not for it
	err = cmd.Start()
	_ = reported.Close()
	if err != nil {
		return fmt.Errorf("start the guard of its lease: %w", err)
	}
	keep(cmd.Process.Pid)
	go func() { _ = cmd.Wait() }() // the task shows what has happened
	problem, err := io.ReadAll(report)
	if len(problem) > 0 {
		return fmt.Errorf("%w: %s", ErrUntraced, problem)
	}
	return err
}

// Main is the guard. args are those after Command.
func Main(args []string) {
	var w Writer
	flags := flag.NewFlagSet(Command, flag.ExitOnError)
	flags.IntVar(&w.PID, "pid", 0, "the first process of the container")
	flags.StringVar(&w.Lease, "lease", "", "the file with its lease")
	group := flags.Uint("link-group", 0, "the links to delete with it")
	_ = flags.Parse(args) // it exits on an error
	w.LinkGroup = uint32(*group)

	runtime.LockOSThread() // the tracer is a thread
	stops := make(chan os.Signal, 1)
	// Requests to stop only wake the guard. Its end would kill a writer that is shutting down for the same request.
	signal.Notify(stops, unix.SIGCHLD, unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	report := os.NewFile(3, "report")
	g, err := newGuard(w)
	if err != nil {
		_, _ = fmt.Fprint(report, err)
	}
	_ = report.Close()
	if g != nil && g.watch(stops) {
		signal.Stop(stops)
		g.withdrawAddresses()
	}
}

type guard struct {
	Writer
	until   time.Duration // the end of the lease
	timer   killTimer
	tracee  *tracee
	network *os.File // the writer's namespace; nil without a LinkGroup
}

// newGuard returns nil if there is nothing to do. It returns both a guard and an error if it cannot trace the writer.
func newGuard(w Writer) (_ *guard, err error) {
	g := &guard{Writer: w}
	if !g.readLease() || g.isLifted() {
		return nil, nil
	}
	dir, err := unix.Open(fmt.Sprint("/proc/", w.PID), unix.O_RDONLY, 0) // stays open for the lock
	if err != nil || errors.Is(unix.Flock(dir, unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		return nil, nil // the writer has ended, or has a guard from an earlier run of warren
	}
	if g.tracee, err = openTracee(w.PID); err != nil {
		return nil, err
	}
	if g.timer, err = newKillTimer(); err != nil {
		return nil, err
	}
	if w.LinkGroup != 0 {
		if g.network, err = os.Open(fmt.Sprintf("/proc/%d/ns/net", w.PID)); err != nil {
			return nil, err
		}
	}
	g.timer.set(max(g.until, leases.BootTime()) + kernelDelay)
	return g, g.tracee.seize()
}

// readLease reports whether the lease could be read. Otherwise its last known end stays in force.
func (g *guard) readLease() bool {
	l, ok := leases.ForDir(filepath.Dir(g.Lease)).Get(filepath.Base(g.Lease))
	if ok {
		g.until = l.Until
	}
	return ok
}

func (g *guard) isLifted() bool { return g.until-leases.BootTime() > unlimited }

// watch returns when the writer has ended, or needs no guard any more. It reports whether it has ended.
func (g *guard) watch(stops chan os.Signal) (ended bool) {
	check := time.NewTimer(0)
	for {
		select {
		case <-stops:
		case <-check.C:
			g.readLease()
			left := g.until + shimDelay - leases.BootTime()
			if left <= 0 {
				g.kill()
				return true
			}
			g.timer.set(g.until + kernelDelay)
			check.Reset(min(left, checkInterval))
			g.tracee.follow(!g.isLifted())
		}
		if more := g.tracee.resume(); more {
			select {
			case stops <- unix.SIGCHLD:
			default:
			}
		}
		switch {
		case g.tracee.hasExited():
			g.tracee.resume() // or its parent would not see that
			return true
		case g.isLifted() && !g.tracee.isTraced:
			return false
		}
	}
}

// kill does the work of a shim that is dead or hangs.
func (g *guard) kill() {
	if g.tracee.hasExited() {
		return
	}
	g.tracee.kill()
	g.timer.set(leases.BootTime() + 2*time.Minute) // for the file server
	_ = leases.Enforce(g.Lease, g.PID)             // the writer is dead even if that fails
}

// withdrawAddresses frees the LAN addresses of a writer that has ended for its successor on another node. That is left
// to warren if it renews or releases the lease, and so proves to be at work.
func (g *guard) withdrawAddresses() {
	if g.network == nil {
		return
	}
	g.readLease()
	for last := g.until; leases.BootTime() < last; time.Sleep(exitInterval) { //nolint:forbidigo // with a deadline; the guard has no watcher of files
		g.timer.set(last + kernelDelay)
		if !g.readLease() || g.until != last {
			return
		}
	}
	_ = deleteLinks(g.network, g.LinkGroup) // otherwise the successor finds the address in use, and says so
}
