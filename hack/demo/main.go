// Command demo is `make run`. It looks at the machine, builds warren, runs the stack of manifests/kiosk on real nodes, prints what to
// try, and removes every trace on Ctrl-C. Where the machine cannot be a node, it runs itself and the nodes in a virtual machine.
//
// It reads these variables:
//
//	NODES       the number of nodes; several get a network namespace each
//	DATA        where it makes the directory for the nodes' data; by default the first usable place, beginning with .build
//	WARREN_KVM  "no" emulates the virtual machine
//
// With arguments it acts on a demo that is running:
//
//	bin/demo cut NODE          disconnect a node from the others
//	bin/demo return NODE       connect it again
//	bin/demo kill NODE|TASK    kill -9 its process, wherever that runs
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"

	"warren.io/warren/hack/machine"
)

const maxNodes = 9

// The kernel sends Pdeathsig when the thread ends that has started a program. The main thread never does.
func init() { runtime.LockOSThread() }

func main() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // Ctrl-C also ends a reader such as tee, and the cleanup is still to come
	name, err := "demo", error(nil)
	switch args := os.Args[1:]; {
	case len(args) == 0:
		name, err = "make run", run()
	case len(args) == 1 && args[0] == "guest" && os.Getenv(secretVariable) != "":
		name, err = "the virtual machine", runGuest()
	default:
		err = sendCommand(args)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}

// demo is one run.
type demo struct {
	nodes int
	dirs  *directories
	log   *os.File
	port  int // at which hello answers on this machine
	// fail ends the run because of something in the background.
	fail context.CancelCauseFunc
	// undo is what has to happen at the end, last first.
	undo []func() error
}

func (d *demo) atEnd(f func() error) { d.undo = append(d.undo, f) }

func readNodes() (int, error) {
	text := cmp.Or(os.Getenv("NODES"), "1")
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > maxNodes {
		return 0, fmt.Errorf("NODES=%s: use a number from 1 to %d, as in: make run NODES=3", text, maxNodes)
	}
	return n, nil
}

func run() error {
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	nodes, err := readNodes()
	if err != nil {
		return err
	}
	dirs, err := lockDirectories()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(logFile, os.O_CREATE|os.O_TRUNC|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(interrupted)
	d := &demo{nodes: nodes, dirs: dirs, log: log, fail: fail}
	d.atEnd(func() error { return dirs.remove(log) })
	go reportProgress(ctx)

	fail(d.start(ctx))
	if err = context.Cause(ctx); interrupted.Err() != nil {
		err = nil
		fmt.Println()
	}
	say("cleaning up")
	for i := len(d.undo) - 1; i >= 0; i-- {
		err = errors.Join(err, d.undo[i]())
	}
	if info, statErr := log.Stat(); err != nil && statErr == nil && info.Size() > 0 {
		return fmt.Errorf("%w\nThe log is %s. It ends with:\n%s", err, logFile, endOfLog())
	}
	return errors.Join(err, os.Remove(logFile))
}

// start brings the demo up, and returns when it has to end.
func (d *demo) start(ctx context.Context) error {
	if err := d.dirs.remove(d.log); err != nil {
		return fmt.Errorf("clean up after an earlier run: %w", err)
	}
	if err := errors.Join(d.dirs.makeRun(), d.dirs.claim(&d.dirs.Scratch, ".build")); err != nil {
		return err
	}
	isolated := d.nodes > 1 || isMachineTaken()
	obstacle, err := d.prepare(ctx, isolated)
	if err != nil {
		return err
	}
	if err := errors.Join(d.dirs.becomeDefault(), d.dirs.aimWarrenctl(), d.choosePort()); err != nil {
		return err
	}
	if obstacle != "" {
		err = d.startVM(ctx)
	} else {
		err = d.startHere(ctx, isolated)
	}
	if err != nil {
		return err
	}
	if err := d.welcome(ctx); err != nil {
		return err
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

// prepare builds what the demo needs. It returns why this machine cannot be a node, if it cannot.
func (d *demo) prepare(ctx context.Context, isolated bool) (obstacle string, err error) {
	// The image comes before the long build, since it may need something that cannot be installed.
	if obstacle = machine.CannotRunNodes(); obstacle != "" {
		if err := d.prepareVM(ctx, obstacle); err != nil {
			return "", err
		}
	}
	step("building warren, which takes minutes the first time")
	if err := d.build(ctx, "make", "--no-print-directory", "build", "hello"); err != nil || obstacle != "" {
		return obstacle, err
	}
	if obstacle, err = d.dirs.makeData(ctx, isolated); obstacle != "" {
		err = d.prepareVM(ctx, obstacle)
	}
	return obstacle, err
}
