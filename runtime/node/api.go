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

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/apistore"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/host/daemon"
	"warren.io/warren/runtime/host/floating"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/logs/nodelog"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/debuginfo"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/leader"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
)

// api serves the API of this node. It starts before the other parts and says what is missing.
type api struct {
	*server.Server // set before the part starts

	log                   logr.Logger
	runDir, metricsListen string
	id                    *membership.Self
	member                *membership.Member
	secrets               *membership.Secrets
	leader                *leader.Leader
	hosts                 *hosts.Hosts
	apiStore              *store.Deferred
	health                *healthBoard
	background            func(func())

	ownLog   *nodelog.Log
	socket   handover
	shutdown func()      // ends the node for good
	tasks    atomic.Bool // have stopped, and the daemons shall
	floating atomic.Pointer[floating.Addresses]
}

func (n *node) newAPI() *api {
	return &api{
		log: n.Log, runDir: n.RunDir, metricsListen: n.MetricsListen, id: &n.id, member: n.member, secrets: n.secrets, leader: n.leader,
		hosts: &n.hosts, apiStore: n.apiStore, health: &n.health, background: n.Go,
		socket: handover{log: n.Log, runDir: n.RunDir, keysDir: n.id.KeysDir()},
	}
}

// newServer connects each call of the API with the part that answers it.
func (n *node) newServer() *server.Server {
	debug := debuginfo.Reporter{Version: Version, DataDir: n.DataDir, RunDir: n.RunDir, Log: n.LogBuffer, Metrics: n.metrics.Handler(),
		Host: func() (debuginfo.Host, error) { return n.hosts.Local() }}
	m := n.controlPlane
	c := server.Config{
		Store: apistore.Tasks{Store: n.apiStore, IsWorker: n.id.IsWorker}, Kinds: v1.Kinds, Log: n.Log.WithName("api"),
		Hosts: &n.hosts, Logs: n.logFinder(), Volumes: n.newVolumeData(),
		Health: n.checkParts, Info: n.api.info, Stop: n.api.stop, Metrics: n.metrics.Handler(), Debug: debug.Report,
		Why:        n.newExplainer().explain,
		Graph:      func() []string { return control.Graph(registry.Contracts()) },
		Membership: n.service.API(), Nodes: &n.service.Conns.Nodes,
		Bundles: bundleAPI{m}, Backup: m.sendBackup, Audit: m.readAudit, GitHook: m.gitHook,
		Peers: server.Peers{Match: etcd.IsPeerRequest, ConnContext: etcd.ConnContext, Handler: func() http.Handler {
			if s := n.member.Etcd.Load(); s != nil {
				return s.Handler()
			}
			return nil
		}},
	}
	c.BackupObjects = n.siteBackups.Objects()
	c.Restores = n.restoresOn
	c.NodeOperations = n.newOperations()
	if n.Pprof {
		c.Pprof = debuginfo.Pprof()
	}
	return server.New(c)
}

func (a *api) part() part {
	return part{name: "api", drain: a.Shutdown, start: func(context.Context) error {
		l, err := a.socket.listen()
		if err != nil {
			return fmt.Errorf("run: %w", err)
		}
		go a.serve(l)
		return a.serveMetrics()
	}}
}

func (a *api) serve(l net.Listener) {
	if err := a.Serve(l); !errors.Is(err, server.ErrClosed) {
		a.log.Error(err, "API server stopped", "address", l.Addr().String())
	}
}

// listen serves the API on HOST:PORT to clients with keys. That needs the data directory, so it comes after the store.
func (a *api) listen(ctx context.Context) error {
	if a.id.Listen == "" {
		return nil
	}
	a.secrets.Check(ctx)
	keys, err := a.secrets.Trust.OpenServerTLS(ctx)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	try := func() error {
		l, err := server.ListenTLS(a.id.Listen, keys.Config())
		if err != nil {
			return fmt.Errorf("--listen: %w", err)
		}
		a.log.Info("api is served with keys", "address", l.Addr().String(), "keys", a.id.KeysDir())
		go a.serve(l)
		return nil
	}
	if err = try(); errors.Is(err, syscall.EADDRNOTAVAIL) && a.id.Cluster != "" { // a machine may start before its links have their addresses
		a.log.Error(err, "this machine does not have the address of --listen yet; waiting for it, tasks keep running")
		a.health.set("listen", err)
		a.background(func() {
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
	if a.metricsListen == "" {
		return nil
	}
	if err := checkMetricsAddress(a.metricsListen); err != nil {
		return err
	}
	l, err := net.Listen("tcp", a.metricsListen)
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	go func() {
		h := &http.Server{Handler: a.HealthHandler(), ReadHeaderTimeout: 5 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 64 << 10}
		a.log.Error(h.Serve(l), "metrics server stopped")
	}()
	return nil
}

func checkMetricsAddress(address string) error {
	host, _, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err != nil || host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return UsageError{fmt.Errorf("--metrics-listen %q: must be HOST:PORT on loopback, like 127.0.0.1:9100", address)}
	}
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
		rejoin := func() {}
		if addresses := a.floating.Load(); addresses != nil { // clients go elsewhere before the tasks stop
			rejoin = addresses.Leave()
		}
		if err := h.StopAll(ctx); err != nil {
			rejoin()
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
	return daemon.StopAll(ctx, a.runDir)
}
