package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/idle"
)

// ProcessName is the name of the process with the proxy.
const ProcessName = "ingress"

// ProcessEnv is the environment of the process. Its live heap is small, so by default it would collect garbage every few hundred requests.
var ProcessEnv = []string{"GOGC=200"}

// trimDelay is the time from a change of the config, or the end of the last connection, until unused memory is returned to the system.
// The idle connections to backends are closed by then.
const trimDelay = 5 * time.Second

// process answers the requests of the Supervisor.
type process struct {
	*server
	version string
	drained func() // lets the process exit after its last connection
}

// Serve implements `warren ingress RUNDIR VERSION`. It serves nothing until a Supervisor sends it sockets and a config.
func Serve(self *daemon.Process, args []string) error {
	if len(args) != 2 {
		return fmt.Errorf("want a run directory and a version, not %q", args)
	}
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	path := daemon.SocketPath(args[0], ProcessName)
	_ = os.Remove(path)
	control, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return err
	}
	if err := errors.Join(os.Chmod(path, 0o600), dropPrivileges(path+".root")); err != nil {
		return err
	}
	replaced := make(chan struct{})
	p := &process{server: newServer(defaultLimits, slog.New(slog.NewTextHandler(self, nil))), version: args[1], drained: sync.OnceFunc(func() { close(replaced) })}
	trim := time.AfterFunc(trimDelay, p.trimMemory)
	p.onIdle = func() { trim.Reset(trimDelay) }
	if err := self.Ready(); err != nil {
		return err
	}
	failed := make(chan error, 1)
	go func() { failed <- p.accept(control) }()
	select {
	case err = <-failed:
	case <-terminated.Done():
	case <-replaced:
		ctx, cancel := context.WithTimeout(terminated, drainTimeout)
		defer cancel()
		p.shutdown(ctx)
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	p.shutdown(ctx)
	return err
}

// trimMemory does at once what Go would take minutes for.
func (p *process) trimMemory() {
	if p.connections.Load() == 0 {
		idle.Trim()
	}
}

func (p *process) accept(control *net.UnixListener) error {
	for {
		c, err := control.AcceptUnix()
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			time.Sleep(50 * time.Millisecond) //nolint:forbidigo // nothing tells when a descriptor is free again
			continue
		}
		if err != nil {
			return err
		}
		go p.answer(c)
	}
}

func (p *process) answer(c *net.UnixConn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(callTimeout))
	request, err := receive(c, c)
	defer request.sockets.close()
	var reply message
	if err == nil && request.Op == opAwaitCheck {
		p.awaitCheck(c)
	} else if err == nil {
		reply, err = p.handle(request)
	}
	defer reply.sockets.close()
	if err != nil {
		reply.Error = err.Error()
	}
	_ = send(c, reply)
	if request.Op == opDrain {
		p.drained()
	}
}

// awaitCheck also returns when warren closes the connection, or it would take the notification from the next warren.
func (p *process) awaitCheck(c *net.UnixConn) {
	_ = c.SetDeadline(time.Time{})
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_, _ = c.Read(make([]byte, 1))
	}()
	select {
	case <-p.checked:
	case <-closed:
	}
}

func (p *process) handle(request message) (reply message, err error) {
	configures := request.Op == opConfigure || request.Op == opConfigureSteps || request.Op == opConfigureHTTPS
	switch {
	case request.Op == opHello:
		reply.Version = p.version
		reply.sockets, err = p.sockets()
	case request.Op == opDrain:
		p.drain()
	case request.Op == opStats:
		reply.Stats = p.stats()
	case request.Op == opLog && request.Query != nil:
		reply.Page = p.readLog(request.Query)
	case request.Op == opProtocols:
		reply.WrongProtocols, reply.ClosedPorts = p.wrongProtocols(), p.closedPorts()
	case configures && request.Config != nil:
		old := p.table.Load()
		var listeners map[endpoint]*net.TCPListener
		listeners, err = request.sockets.listeners()
		reply.BadCertificates = p.configure(request.Config)
		p.listen(listeners)
		p.checkProtocols(old)
		p.checkPorts()
		reply.WrongProtocols, reply.ClosedPorts = p.wrongProtocols(), p.closedPorts()
		p.onIdle()
	default:
		err = fmt.Errorf("unknown operation %q", request.Op)
	}
	return reply, err
}
