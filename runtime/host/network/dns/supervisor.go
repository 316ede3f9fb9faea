package dns

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/delay"
)

// Supervisor runs the DNS server at the address of this node's bridge, in a process that outlives warren. While warren runs it holds the sockets of
// the server, too: when that is killed or replaced, questions wait in them for the next one, and none is lost.
type Supervisor struct {
	RunDir  string
	Version string // of this program; a server of another version is replaced
	Log     logr.Logger
	// OnChange is called when the result of ServeAt has changed.
	OnChange func()
	// OnRunning, if set, is called with the process ID of the server.
	OnRunning func(pid int)

	mu      sync.Mutex
	address netip.Addr
	sockets []int
	old     [][]int // of earlier addresses
	err     error
	restart context.CancelFunc // stops waiting for the present process
}

// ProcessEnv is the environment of the process. The memory is enough for 10,000 tasks and a full cache; Go collects garbage more often before it uses
// more.
var ProcessEnv = []string{"GOMEMLIMIT=32MiB", "GOGC=50"}

// ServeAt makes the server answer at an address, and returns nil if it does from now on. A question that arrives before the process runs waits for
// it.
func (k *Supervisor) ServeAt(at netip.Addr) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.address == at {
		return k.err
	}
	k.old, k.sockets, k.address = append(k.old, k.sockets), nil, at
	k.err = k.open(context.Background())
	if k.restart != nil {
		k.restart()
	}
	return k.err
}

// open gets the sockets of the running process, or opens new ones. Where the kernel does not support that, only the process has them.
func (k *Supervisor) open(ctx context.Context) error {
	files, _ := daemon.Files(k.RunDir, ProcessName, steeredFiles)
	if isSteeredAt(files, k.address) {
		k.sockets = files
		return nil
	}
	CloseSockets(files)
	sockets, err := daemon.Files(k.RunDir, ProcessName, 2)
	if err == nil && ListenAt(sockets, k.address) {
		if k.steer() { // after an upgrade: port 53 is free once that process is replaced
			CloseSockets(sockets)
		} else {
			k.sockets = sockets
		}
		return nil
	}
	if err == nil && !areSockets(sockets) { // it has opened its sockets itself, since it inherited none
		err = errors.New("it inherited no sockets")
	}
	CloseSockets(sockets)
	if err != nil && daemon.Running(k.RunDir, ProcessName) {
		k.Log.V(1).Info("cannot get the sockets of the DNS server", "cause", err.Error())
		return nil
	}
	if err := daemon.KillOrphans(ctx, k.RunDir, ProcessName); err != nil {
		return err
	}
	if k.steer() {
		return nil
	}
	k.sockets, err = Listen(ctx, k.address)
	if errors.Is(err, syscall.EADDRINUSE) && daemon.Running(k.RunDir, ProcessName) {
		return nil // it has opened them itself; if another program has them, the next process reports that
	}
	return err
}

// steer opens sockets that leave port 53 free, and reports whether the kernel supports that.
func (k *Supervisor) steer() bool {
	k.sockets = trySteering(k.address, k.Log)
	return k.sockets != nil
}

// errExited is returned when the process was killed or has failed.
var errExited = errors.New("warren dns has exited")

// Run keeps the process running until ctx ends. The process outlives that.
func (k *Supervisor) Run(ctx context.Context) {
	for failed := 0; ctx.Err() == nil; {
		began := time.Now()
		err := k.runOnce(ctx)
		if errors.Is(err, context.Canceled) {
			continue // another address, or the end
		}
		if time.Since(began) > time.Minute {
			failed = 0
		}
		if failed++; failed <= maxImmediateRestarts && errors.Is(err, errExited) {
			k.Log.Info("warren dns has exited; restarting it while queries wait")
			continue
		}
		wait := delay.Backoff(failed, 2*time.Second, time.Minute)
		k.Log.Error(err, "cannot serve the names of services; retrying while tasks use the DNS servers of the host", "wait", wait.String())
		k.setError(err)
		delay.Sleep(ctx, wait)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.close()
}

// maxImmediateRestarts is the number of restarts per minute without a pause.
const maxImmediateRestarts = 3

// runOnce starts the process if necessary, and returns when it has exited.
func (k *Supervisor) runOnce(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	p, err := k.next(ctx, cancel)
	if err != nil {
		return err
	}
	if _, err := p.Ensure(ctx); err != nil {
		return errors.Join(err, ctx.Err())
	}
	k.setError(nil)
	if err := daemon.Wait(ctx, k.RunDir, ProcessName); err != nil {
		return err
	}
	return errExited
}

// next waits for an address, and returns the process to run.
func (k *Supervisor) next(ctx context.Context, cancel context.CancelFunc) (p daemon.Program, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.restart = cancel
	if !k.address.IsValid() {
		k.mu.Unlock()
		<-ctx.Done()
		k.mu.Lock()
		return p, ctx.Err()
	}
	for _, sockets := range k.old {
		CloseSockets(sockets)
	}
	if k.old = nil; k.sockets == nil {
		err = k.open(ctx)
	}
	version := k.Version + " " + k.address.String()
	if len(k.sockets) == steeredFiles { // a process that is bound to port 53 gets no more queries
		version += " steered"
	}
	return daemon.Program{Name: ProcessName, RunDir: k.RunDir, Args: []string{k.RunDir, k.address.String()}, Env: ProcessEnv,
		Version: version, Files: k.sockets, OnRunning: k.OnRunning}, err
}

// setError sets the result of ServeAt. After an error it closes the sockets, so that questions fail at once instead of waiting.
func (k *Supervisor) setError(err error) {
	k.mu.Lock()
	changed := (k.err == nil) != (err == nil)
	if k.err = err; err != nil {
		k.close()
	}
	k.mu.Unlock()
	if changed {
		k.OnChange()
	}
}

func (k *Supervisor) close() {
	for _, sockets := range append(k.old, k.sockets) {
		CloseSockets(sockets)
	}
	k.old, k.sockets = nil, nil
}

// Stats asks the server.
func (k *Supervisor) Stats(ctx context.Context) (Stats, error) {
	k.mu.Lock()
	at, err := k.address, k.err
	k.mu.Unlock()
	if !at.IsValid() {
		err = host.ErrNotReady
	}
	if err != nil {
		return Stats{}, err
	}
	return ReadStats(ctx, netip.AddrPortFrom(at, port))
}
