// Package api is the part of a node that serves its API, on its socket and to other machines.
package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/network/floating"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/machine/nodeops"
	"warren.io/warren/runtime/node/part"
)

// API serves the API of this node. It starts before the other parts and says what is missing.
type API struct {
	*server.Server // set before the part starts

	Log                            logr.Logger
	Version, RunDir, MetricsListen string
	Member                         *membership.Member
	Secrets                        *membership.Secrets
	Leader                         *leader.Leader
	Hosts                          *hosts.Hosts
	Socket                         Handover
	// Exit ends the node for good.
	Exit func()
	// Reboots is set with Server, unless the node serves no operations.
	Reboots *nodeops.Window
	// Floating is set once the agent has started.
	Floating atomic.Pointer[floating.Addresses]

	tasks atomic.Bool // have stopped, and the daemons shall
}

// Part serves the API on the socket of the node.
func (a *API) Part() part.Part {
	return part.Part{Name: "api", Drain: a.Shutdown, Start: func(context.Context) error {
		l, err := a.Socket.Listen()
		if err != nil {
			return fmt.Errorf("run: %w", err)
		}
		go a.serve(l)
		return a.serveMetrics()
	}}
}

func (a *API) serve(l net.Listener) {
	if err := a.Serve(l); !errors.Is(err, server.ErrClosed) {
		a.Log.Error(err, "API server stopped", "address", l.Addr().String())
	}
}

// Listen serves the API on HOST:PORT to clients with keys. That needs the data directory, so it comes after the store.
func (a *API) Listen(ctx context.Context) error {
	if a.Member.Listen == "" {
		return nil
	}
	a.Secrets.Check(ctx)
	keys, err := a.Secrets.Trust.OpenServerTLS(ctx)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	try := func() error {
		l, err := server.ListenTLS(a.Member.Listen, keys.Config())
		if err != nil {
			return fmt.Errorf("--listen: %w", err)
		}
		a.Log.Info("api is served with keys", "address", l.Addr().String(), "keys", a.Member.KeysDir())
		go a.serve(l)
		return nil
	}
	if err = try(); errors.Is(err, syscall.EADDRNOTAVAIL) && a.Member.Cluster != "" { // a machine may start before its links have their addresses
		a.Log.Error(err, "this machine does not have the address of --listen yet; waiting for it, tasks keep running")
		a.Member.SetHealth("listen", err)
		a.Member.Go(func() {
			for err != nil && delay.Sleep(ctx, time.Second) {
				err = try()
			}
			a.Member.SetHealth("listen", err)
		})
		return nil
	}
	return err
}

// ServeUsers serves the API below TLS as through a relay: to users, but not to nodes. It needs no --listen, and
// returns when l is closed.
func (a *API) ServeUsers(ctx context.Context, l net.Listener) error {
	keys, err := a.Secrets.Trust.ServerTLS(ctx)
	if err != nil {
		return err
	}
	return a.ServeRelayed(l, keys.Config())
}

// serveMetrics serves health and metrics, which hold no secrets, on a port of this machine.
func (a *API) serveMetrics() error {
	if a.MetricsListen == "" {
		return nil
	}
	if err := CheckMetricsAddress(a.MetricsListen); err != nil {
		return err
	}
	l, err := net.Listen("tcp", a.MetricsListen)
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	go func() {
		h := &http.Server{Handler: a.HealthHandler(), ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 64 << 10}
		a.Log.Error(h.Serve(l), "metrics server stopped")
	}()
	return nil
}

// CheckMetricsAddress returns an error unless --metrics-listen is on loopback.
func CheckMetricsAddress(address string) error {
	host, _, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err != nil || host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return part.UsageError{Err: fmt.Errorf("--metrics-listen %q: must be HOST:PORT on loopback, like 127.0.0.1:9100", address)}
	}
	return nil
}

// Info says which node this is.
func (a *API) Info(ctx context.Context) (rpc.Info, error) {
	id := a.Member.Identity() // under its lock: the API answers while the node starts
	i := rpc.Info{Version: a.Version, Node: id.Name, ClusterID: id.Cluster, Leader: a.Leader.IsLeader()}
	if a.Member.IsWorker() {
		return i, nil
	}
	if _, err := a.Member.API.Get(ctx, cluster.Key); err == nil && !a.Member.IsWorker() { // it may have turned out to be one meanwhile
		i.Revision = a.Member.Etcd.Load().Health().Revision
	}
	return i, nil
}

// StopNode ends this process after the answer is on its way.
func (a *API) StopNode(ctx context.Context, tasks bool) error {
	if tasks {
		h, err := a.Hosts.Local()
		if err != nil {
			return err
		}
		rejoin := func() {}
		if addresses := a.Floating.Load(); addresses != nil { // clients go elsewhere before the tasks stop
			rejoin = addresses.Leave()
		}
		// The host takes no more tasks from now on, so this process has to end even if the caller gives up.
		if err := h.StopInOrder(context.WithoutCancel(ctx)); err != nil {
			rejoin()
			return err
		}
		a.tasks.Store(true)
	}
	a.Exit()
	return nil
}

// TasksStopped reports whether StopNode has stopped the tasks.
func (a *API) TasksStopped() bool { return a.tasks.Load() }

// StopDaemons stops the processes beside this one if the tasks have stopped, too.
func (a *API) StopDaemons(ctx context.Context) error {
	if !a.tasks.Load() {
		return nil
	}
	return daemon.StopAll(ctx, a.RunDir)
}

// CheckStarted returns what keeps a node from running containers, which it starts last.
func CheckStarted(ctx context.Context, run string) error {
	s, err := client.Dial("unix://"+filepath.Join(run, server.SocketName), client.Options{}) // a connection that has failed would back off
	if err != nil {
		return err
	}
	defer s.Close()
	info, err := s.Info(ctx)
	if err != nil || slices.ContainsFunc(info.Ready, func(c rpc.Check) bool { return c.Name == "containers" && c.OK }) {
		return err
	}
	var failing []string
	for _, c := range info.Ready {
		if !c.OK {
			failing = append(failing, c.Name+": "+c.Message)
		}
	}
	return errors.New(strings.Join(failing, "; "))
}
