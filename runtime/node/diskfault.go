package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/containerd"
	"warren.io/warren/runtime/host/daemon"
	"warren.io/warren/runtime/host/floating"
	"warren.io/warren/runtime/internal/machine/diskhealth"
	"warren.io/warren/runtime/internal/machine/stall"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/server"
)

// stalledStopTimeout is how long the parts have to stop while the disk is stalled.
const stalledStopTimeout = 5 * time.Second

// superviseDisk watches the disk while run starts, runs and stops the parts. Once the node is stopped, it does not wait
// for parts that hang with the disk: leaving them behind is no worse than kill -9.
func (n *node) superviseDisk(stopped context.Context, run func() error) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(stopped)) // the disk may stall during the stop, too
	defer cancel()
	go n.disk.WatchFaults(ctx)
	n.metrics.Registry.MustRegister(metrics.DiskFault(n.anyDiskFault))
	// On a stalled disk, an earlier process that cannot exit may still have the lock of the data directory.
	if err := n.startParts(stopped, part{name: "disk", start: loop(n.disk.AwaitResponse), checks: n.checkDisk}); err != nil {
		return err
	}

	ended := make(chan error, 1)
	go func() { ended <- run() }()
	select {
	case err := <-ended:
		return err
	case <-stopped.Done():
	}
	select {
	case err := <-ended:
		return err
	case <-stall.Stalled():
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(stalledStopTimeout):
	}
	n.Log.Error(stall.ErrStalled, "stopping without waiting for the disk", "dir", n.DataDir)
	ctx, done := context.WithTimeout(ctx, stalledStopTimeout)
	defer done()
	// The kernel keeps the sockets of this process until the disk responds, and clients would wait at them.
	n.logFailure("api", new(stall.Guard).Within(time.Second, func() error { return n.api.Shutdown(ctx) }))
	n.logFailure("daemons", n.api.stopDaemons(ctx))
	return nil
}

func (n *node) anyDiskFault() v1.DiskFault {
	volumes, _ := n.disk.VolumesFault()
	return cmp.Or(n.disk.Fault(), volumes)
}

// checkDisk returns a line of /readyz if the data directory or the volumes cannot be written.
func (n *node) checkDisk(context.Context) []server.Check {
	problem := n.anyDiskFault().Message
	if !diskhealth.Broken(n.disk.Fault()) {
		if full := n.disk.Check(); full != "" {
			problem = full
		}
	}
	if problem == "" {
		return nil
	}
	return []server.Check{check("disk", errors.New(problem))}
}

// brokenDiskError is why a command cannot use the data directory.
type brokenDiskError struct{ fault v1.DiskFault }

func (e brokenDiskError) Error() string {
	return e.fault.Message + "\ntry: " + diskhealth.Remedy(e.fault)
}

// requireDisk fails if a command would fail or hang in the data directory.
func requireDisk(ctx context.Context, data string) error {
	if fault := diskhealth.Examine(ctx, data); diskhealth.Broken(fault) {
		return brokenDiskError{fault}
	}
	return ctx.Err()
}

// stopWithoutDisk stops the tasks of a node that does not run, if cause says that its disk is broken. Otherwise it
// returns cause.
func stopWithoutDisk(ctx context.Context, data, run string, cause error) error {
	broken, ok := errors.AsType[brokenDiskError](cause)
	if !ok {
		return cause
	}
	err := errors.Join(
		floating.Remove(containerd.InstanceOf(data)),
		containerd.StopProcesses(ctx, containerd.Config{DataDir: data, RunDir: run, Log: logr.Discard()}),
		daemon.StopAll(ctx, run))
	if err != nil {
		return errors.Join(err, cause)
	}
	fmt.Fprintf(os.Stderr, "the tasks have stopped, but their files stay: %s\n", broken.fault.Message)
	return nil
}

// logTimeout is how long a line of the log may hold up the node. It is well below the timeout of heartbeats.
const logTimeout = 2 * time.Second

// LogWriter returns a writer for the log that drops lines while w hangs, as a file or journald does on a stalled disk.
func LogWriter(w io.Writer) io.Writer { return &logWriter{out: w} }

type logWriter struct {
	mu    sync.Mutex
	out   io.Writer
	guard stall.Guard
}

func (w *logWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	line = bytes.Clone(line)
	err := w.guard.Within(logTimeout, func() error {
		_, err := w.out.Write(line)
		return err
	})
	if err != nil {
		return 0, err
	}
	return len(line), nil
}
