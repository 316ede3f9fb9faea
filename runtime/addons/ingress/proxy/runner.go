package proxy

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/daemon"
)

// replacedName is the name under which a process of another version finishes its requests.
const replacedName = ProcessName + "-replaced"

// runner is the state of Supervisor.Run.
type runner struct {
	*Supervisor
	sockets sockets
	current *instance // nil if no process is known to serve what was set last
	stopped bool      // no process runs

	failures int
	failedAt time.Time
	failure  error
}

// reconcile returns why want is not served, or not at all ports.
func (r *runner) reconcile(ctx context.Context, want *host.IngressConfig) error {
	if len(want.Routes) == 0 {
		return r.stop(ctx)
	}
	for ctx.Err() == nil && !r.pausing() {
		portErr, err := r.serve(ctx, want)
		if err == nil {
			return portErr
		}
		if ctx.Err() == nil {
			r.failed(errors.Join(err, daemon.Stop(ctx, r.RunDir, ProcessName)))
		}
	}
	return r.failure
}

// serve tells apart ports that cannot be opened from a process that does not work.
func (r *runner) serve(ctx context.Context, want *host.IngressConfig) (portErr, err error) {
	fresh := r.current == nil
	if fresh && !r.stopped {
		if err := r.takeOver(ctx); err != nil {
			return nil, err
		}
	}
	if portErr = r.openSockets(ctx, want); len(r.sockets) == 0 {
		return portErr, r.stop(ctx)
	}
	if fresh {
		if err := r.start(ctx); err != nil {
			return nil, err
		}
	}
	if err := r.configure(ctx, want); err != nil {
		return nil, err
	}
	if fresh && daemon.Running(r.RunDir, replacedName) {
		if _, err := call(ctx, r.RunDir, replacedName, message{Op: opDrain}); err != nil && ctx.Err() == nil {
			return portErr, daemon.Stop(ctx, r.RunDir, replacedName)
		}
	}
	return portErr, nil
}

// takeOver gets the sockets of the processes that an earlier warren has left. One of another version is renamed, and serves until its successor
// does. One at another address is stopped first, since a socket for all addresses excludes any other at its port.
func (r *runner) takeOver(ctx context.Context) error {
	for _, name := range []string{replacedName, ProcessName} {
		if !daemon.Running(r.RunDir, name) {
			if err := daemon.KillOrphans(ctx, r.RunDir, name); err != nil {
				return err
			}
			continue
		}
		reply, err := call(ctx, r.RunDir, name, message{Op: opHello})
		moved := !reply.sockets.areAt(r.Address)
		if moved {
			reply.sockets.close()
		}
		for at, fd := range reply.sockets {
			if _, ok := r.sockets[at]; !ok {
				r.sockets[at] = fd
				delete(reply.sockets, at)
			}
		}
		reply.sockets.close()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil || moved:
			err = daemon.Stop(ctx, r.RunDir, name)
		case name == ProcessName && reply.Version != r.Version:
			err = daemon.Rename(ctx, r.RunDir, ProcessName, replacedName)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) openSockets(ctx context.Context, want *host.IngressConfig) error {
	plain, secure := endpoint{Port: r.HTTPPort}, endpoint{Port: r.HTTPSPort, TLS: true}
	wanted := map[endpoint]bool{plain: plain.Port != 0 && !want.LeavesHTTP, secure: secure.Port != 0 && len(want.Certificates) > 0}
	r.sockets.keepOnly(wanted)
	var errs []error
	for _, at := range []endpoint{plain, secure} {
		if _, ok := r.sockets[at]; wanted[at] && !ok {
			errs = append(errs, r.sockets.open(ctx, r.Address, at))
		}
	}
	if !wanted[plain] && !wanted[secure] {
		return errors.New("the node has no port for HTTP, and no port or no certificate for HTTPS")
	}
	return errors.Join(errs...)
}

func (r *runner) start(ctx context.Context) error {
	r.stopped = false
	p := daemon.Program{Name: ProcessName, RunDir: r.RunDir, Args: []string{r.RunDir, r.Version}, Env: ProcessEnv, OnRunning: r.OnRunning}
	if _, err := p.Ensure(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	i := &instance{exited: make(chan struct{}), cancel: cancel, checked: make(chan struct{}, 1)}
	go i.watchChecks(ctx, r.RunDir)
	go func() {
		defer close(i.exited)
		_ = daemon.Wait(ctx, r.RunDir, ProcessName)
	}()
	r.current = i
	return nil
}

// configure sends the process what it does not have yet.
func (r *runner) configure(ctx context.Context, want *host.IngressConfig) error {
	i := r.current
	if i.serves(want) && maps.Equal(i.sockets, r.sockets) {
		return nil
	}
	d := i.deliver(want.Certificates, r.Decrypt)
	c := &config{Routes: want.Routes, Certificates: d.certificates, Challenges: want.Challenges, HTTPSPort: r.HTTPSPort}
	var badPasswords map[string]string
	op := opConfigure
	if slices.ContainsFunc(want.Routes, func(r host.Route) bool { return r.Steps != nil }) {
		op = opConfigureSteps
		c.Passwords, badPasswords = r.readPasswords(want.Routes)
	}
	if slices.ContainsFunc(want.Routes, func(r host.Route) bool { return r.HTTPS }) {
		op = opConfigureHTTPS
	}
	reply, err := call(ctx, r.RunDir, ProcessName, message{Op: op, Config: c, sockets: r.sockets})
	if err != nil {
		return err
	}
	i.config, i.sockets = want, maps.Clone(r.sockets)
	i.wrongProtocols, i.closedPorts = reply.WrongProtocols, reply.ClosedPorts
	i.ids, i.bad = d.result(want.Certificates, reply.BadCertificates)
	if len(badPasswords) > 0 {
		maps.Copy(badPasswords, i.bad)
		i.bad = badPasswords
	}
	return nil
}

func (r *runner) stop(ctx context.Context) error {
	r.forget()
	r.sockets.close()
	if r.stopped {
		return nil
	}
	err := errors.Join(daemon.Stop(ctx, r.RunDir, ProcessName), daemon.Stop(ctx, r.RunDir, replacedName))
	r.stopped = err == nil
	return err
}

// forget stops watching the process.
func (r *runner) forget() {
	if r.current != nil {
		r.current.cancel()
		<-r.current.exited
		r.current = nil
	}
}

func (r *runner) exited() <-chan struct{} {
	if r.current == nil {
		return nil
	}
	return r.current.exited
}

func (r *runner) checked() <-chan struct{} {
	if r.current == nil {
		return nil
	}
	return r.current.checked
}

func (r *runner) anyRunning() bool {
	return daemon.Running(r.RunDir, ProcessName) || daemon.Running(r.RunDir, replacedName)
}
