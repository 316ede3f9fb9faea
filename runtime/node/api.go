package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/apistore"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/host/daemon"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/debuginfo"
	"warren.io/warren/runtime/server"
)

// api serves the API of this node. It starts before the other parts and says what is missing.
type api struct {
	*node
	*server.Server
	socket   handover
	shutdown func()      // ends the node for good
	tasks    atomic.Bool // have stopped, and the daemons shall
}

func (a *api) part() part {
	a.Server = a.newServer()
	return part{name: "api", drain: a.Shutdown, start: func(context.Context) error {
		l, err := a.socket.listen()
		if err != nil {
			return fmt.Errorf("run: %w", err)
		}
		go a.serve(l)
		return a.serveMetrics()
	}}
}

func (a *api) newServer() *server.Server {
	debug := debuginfo.Reporter{Version: Version, DataDir: a.DataDir, RunDir: a.RunDir, Log: a.LogBuffer, Metrics: a.metrics.Handler(),
		Host: func() (debuginfo.Host, error) { return a.hosts.Local() }}
	c := server.Config{
		Store: apistore.Tasks{Store: a.apiStore, IsWorker: a.id.IsWorker}, Kinds: v1.Kinds, Log: a.Log.WithName("api"),
		Hosts: &a.hosts, Volumes: volumeData{a.node},
		Health: a.checkParts, Info: a.info, Stop: a.stop, Metrics: a.metrics.Handler(), Debug: debug.Report, Why: explainer{a.node}.explain,
		Graph:      func() []string { return control.Graph(registry.Contracts()) },
		Membership: a.service.API(), Nodes: &a.service.Conns.Nodes, Bundles: bundleAPI{a.controlPlane}, Backup: a.controlPlane.sendBackup, Audit: a.controlPlane.readAudit, GitHook: a.controlPlane.gitHook,
		Peers: server.Peers{Match: etcd.IsPeerRequest, ConnContext: etcd.ConnContext, Handler: func() http.Handler {
			if s := a.member.Etcd.Load(); s != nil {
				return s.Handler()
			}
			return nil
		}},
	}
	if a.Pprof {
		c.Pprof = debuginfo.Pprof()
	}
	return server.New(c)
}

func (a *api) serve(l net.Listener) {
	if err := a.Serve(l); !errors.Is(err, server.ErrClosed) {
		a.Log.Error(err, "api ended", "address", l.Addr().String())
	}
}

// listen serves the API on HOST:PORT to clients with keys. That needs the data directory, so it comes after the store.
func (a *api) listen(ctx context.Context) error {
	if a.Listen == "" {
		return nil
	}
	a.secrets.Check(ctx)
	keys, err := a.secrets.Trust.OpenServerTLS(ctx)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	try := func() error {
		l, err := server.ListenTLS(a.Listen, keys.Config())
		if err != nil {
			return fmt.Errorf("--listen: %w", err)
		}
		a.Log.Info("api is served with keys", "address", l.Addr().String(), "keys", a.id.KeysDir())
		go a.serve(l)
		return nil
	}
	if err = try(); errors.Is(err, syscall.EADDRNOTAVAIL) && a.id.Cluster != "" { // a machine may start before its links have their addresses
		a.Log.Error(err, "this machine does not have the address of --listen yet; waiting for it, tasks go on")
		a.health.set("listen", err)
		a.Go(func() {
			for err != nil && delay.Sleep(ctx, retryInterval) {
				err = try()
			}
			a.health.set("listen", err)
		})
		return nil
	}
	return err
}

// serveMetrics serves health and metrics, which hold no secrets, on a port of this machine.
func (a *api) serveMetrics() error {
	if a.MetricsListen == "" {
		return nil
	}
	host, _, err := net.SplitHostPort(a.MetricsListen)
	if ip := net.ParseIP(host); err != nil || host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return UsageError{fmt.Errorf("--metrics-listen %q: must be HOST:PORT on loopback, like 127.0.0.1:9100", a.MetricsListen)}
	}
	l, err := net.Listen("tcp", a.MetricsListen)
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	go func() {
		h := &http.Server{Handler: a.HealthHandler(), ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 64 << 10}
		a.Log.Error(h.Serve(l), "metrics port ended")
	}()
	return nil
}

func (a *api) info(ctx context.Context) (server.Info, error) {
	id := a.id.Identity() // under its lock: the API answers while the node starts
	i := server.Info{Version: Version, Node: id.Name, ClusterID: id.Cluster, Leader: a.leader.IsLeader()}
	if a.id.IsWorker() {
		return i, nil
	}
	if _, err := a.apiStore.Get(ctx, clusterKey); err == nil && !a.id.IsWorker() { // it may have turned out to be one meanwhile
		i.Revision = a.member.Etcd.Load().Health().Revision
	}
	return i, nil
}

// stop ends this process after the answer is on its way.
func (a *api) stop(ctx context.Context, tasks bool) error {
	if tasks {
		h, err := a.hosts.Local()
		if err != nil {
			return err
		}
		if err := h.StopAll(ctx); err != nil {
			return err
		}
		a.tasks.Store(true)
	}
	a.shutdown()
	return nil
}

// stopDaemons stops the processes beside this one if the tasks have stopped, too.
func (a *api) stopDaemons(ctx context.Context) error {
	if !a.tasks.Load() {
		return nil
	}
	return daemon.StopAll(ctx, a.RunDir)
}
