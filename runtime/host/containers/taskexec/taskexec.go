// Package taskexec does what people ask for in running tasks: it runs commands, copies files and connects to ports.
package taskexec

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
)

// Config says what Tasks work with.
type Config struct {
	Client  *client.Client
	Context context.Context //nolint:containedctx // that of the host, with containerd's namespace
	Dir     string          // has a directory with pipes for each command
	Log     logr.Logger
	// State returns the state of a running task, and Group its control group.
	State func(task string) (host.State, error)
	Group func(task string) string
	// Slots has an element for each process that is being made.
	Slots chan struct{}
	// Go runs a function in a goroutine that the host waits for.
	Go func(func())
	// Suspect is told, and does not wait, when the shim of a task is late.
	Suspect func(task string)
	// SecretEnv returns the variables that a task has from Secrets, as NAME=value.
	SecretEnv func(task string) ([]string, error)
}

// ReportTimeout is how long a shim may take to report the end of a process before it is late.
const ReportTimeout = time.Second

// Tasks are the running tasks of a node.
type Tasks struct{ Config }

var _ host.TaskExec = Tasks{}

// dialTimeout is how long a task on this machine may take to accept a connection.
const dialTimeout = 5 * time.Second

// DialTask implements host.TaskExec.
func (t Tasks) DialTask(ctx context.Context, task string, port int) (net.Conn, error) {
	conn, err := t.dial(ctx, task, port)
	if err != nil {
		return nil, fmt.Errorf("connect to %s port %d: %w", task, port, err)
	}
	return conn, nil
}

func (t Tasks) dial(ctx context.Context, task string, port int) (net.Conn, error) {
	if port < 1 || port > 65535 {
		return nil, errors.New("a port is a number from 1 to 65535")
	}
	s, err := t.State(task)
	if err != nil {
		return nil, err
	}
	if !s.Address.IsValid() {
		return nil, errors.New("the task has no address")
	}
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", netip.AddrPortFrom(s.Address, uint16(port)).String())
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil, fmt.Errorf("connection refused: nothing is listening on %s there", s.Address)
	}
	return conn, err
}
