package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// PortForwardCommand returns the verb port-forward.
func PortForwardCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "port-forward", Usage: "forward local ports to a task", ArgsUsage: "TASK|service/NAME [LOCAL:]REMOTE...",
		Description: "This listens on the loopback interface and forwards each connection to the task, until it is interrupted. LOCAL 0, or no LOCAL\n" +
			"before the colon, selects a free port. REMOTE is a port on which the task listens, or a port of its service. For a service, each\n" +
			"connection goes to one of its running tasks.",
		Action: func(c *cli.Context) error {
			words := c.Args().Slice()
			if len(words) < 2 {
				return ctl.WithHint(ctl.Usagef("missing task or port"), "warrenctl port-forward TASK 8080")
			}
			pairs, err := parsePortPairs(words[1:])
			if err != nil {
				return err
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			task, err := resource.ResolveTask(c.Context, s, words[0])
			if err != nil {
				return err
			}
			if err := resource.CheckRunning(c.Context, s, task); err != nil {
				return err
			}
			resolveTargetPorts(c.Context, s, task, pairs)
			f := &portForwarder{p: p, s: s, target: words[0]}
			return f.run(c.Context, pairs)
		},
	}
}

// portPair is a local port and a port of the task.
type portPair struct{ local, remote int }

func parsePortPairs(words []string) ([]portPair, error) {
	var out []portPair
	for _, w := range words {
		local, remote, two := strings.Cut(w, ":")
		switch {
		case !two:
			remote = local
		case local == "":
			local = "0"
		}
		l, errL := strconv.Atoi(local)
		r, errR := strconv.Atoi(remote)
		if errL != nil || errR != nil || l < 0 || l > 65535 || r < 1 || r > 65535 {
			return nil, ctl.Usagef("invalid port %q; use REMOTE or LOCAL:REMOTE, such as 8080:80", w)
		}
		out = append(out, portPair{l, r})
	}
	return out, nil
}

// resolveTargetPorts replaces ports of the service by the ports on which the task listens. If the service is unknown, ports stay
// as they are.
func resolveTargetPorts(ctx context.Context, s *client.Store, task string, pairs []portPair) {
	o, err := s.Get(ctx, meta.Key{Kind: v1.TaskKind.Name, Name: task})
	if err != nil {
		return
	}
	if o, err = s.Get(ctx, meta.Key{Kind: v1.ServiceKind.Name, Name: o.(*v1.Task).Spec.Service}); err != nil {
		return
	}
	leads, listens := map[int]int{}, map[int]bool{}
	for _, port := range o.(*v1.Service).Spec.Ports {
		to := cmp.Or(port.TargetPort, port.Port)
		leads[port.Port], listens[to] = to, true
	}
	for i, x := range pairs {
		if to := leads[x.remote]; to != 0 && !listens[x.remote] {
			pairs[i].remote = to
		}
	}
}

// portForwarder runs one port-forward command.
type portForwarder struct {
	p      *ctl.Program
	s      *client.Store
	target string
	conns  sync.WaitGroup
}

// run listens on all ports or none, until ctx is done.
func (f *portForwarder) run(ctx context.Context, pairs []portPair) error {
	ctx, cancel := context.WithCancel(ctx)
	defer f.conns.Wait()
	defer cancel()
	var listeners []net.Listener
	for _, x := range pairs {
		l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(x.local)))
		if err != nil {
			return fmt.Errorf("port-forward: %w", err)
		}
		defer l.Close()
		listeners = append(listeners, l)
	}
	for i, l := range listeners {
		f.p.Printf("%s -> %s port %d\n", l.Addr(), f.target, pairs[i].remote)
		f.conns.Go(func() { f.accept(ctx, l, pairs[i].remote) })
	}
	<-ctx.Done()
	return ctx.Err()
}

func (f *portForwarder) accept(ctx context.Context, l net.Listener, port int) {
	for {
		c, err := l.Accept()
		if err != nil {
			return // closed
		}
		f.conns.Go(func() {
			if err := f.connect(ctx, c, port); err != nil && ctx.Err() == nil {
				f.p.Note("port-forward: %v", err)
			}
		})
	}
}

// connect forwards one connection until both sides have closed it. After an error it resets the local side.
func (f *portForwarder) connect(ctx context.Context, local net.Conn, port int) error {
	defer func() { _ = local.Close() }()
	task, err := resource.ResolveTask(ctx, f.s, f.target)
	if err != nil {
		return err
	}
	remote, err := f.s.Host.DialTask(ctx, task, port)
	if err != nil {
		resetConn(local)
		return err
	}
	defer func() { _ = remote.Close() }()
	release := context.AfterFunc(ctx, func() { _, _ = local.Close(), remote.Close() })
	defer release()
	out := make(chan struct{})
	go func() {
		defer close(out)
		if _, err := io.Copy(remote, onlyReader{local}); err != nil {
			_ = remote.Close()
			return
		}
		_ = remote.(interface{ CloseWrite() error }).CloseWrite()
	}()
	_, err = io.Copy(onlyWriter{local}, remote)
	if err != nil {
		resetConn(local)
	} else if tcp, ok := local.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	<-out
	if errors.Is(err, host.ErrNotRunning) {
		return err
	}
	return nil
}

// onlyReader and onlyWriter hide other methods from io.Copy, which would bypass its buffer.
type (
	onlyReader struct{ io.Reader }
	onlyWriter struct{ io.Writer }
)

// resetConn closes a connection so that the client sees an error.
func resetConn(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
}
