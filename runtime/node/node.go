// Package node runs a machine as a node of a cluster: which parts it has, in which order they start and stop, and what becomes of the
// process when the node gets another role or address.
package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/idle"
	"warren.io/warren/runtime/internal/stall"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/controlplane"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/images"
	"warren.io/warren/runtime/node/logs"
	"warren.io/warren/runtime/node/machine"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/node/network"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/node/volumes"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// Node lists the parts of this process, and hands each what it needs. Add-ons use its exported fields.
type Node struct {
	Config
	Hooks
	Parts   part.Supervisor
	ctx     context.Context
	Restart context.CancelCauseFunc // ends ctx, and has another process take the place of this one

	Self    membership.Self
	env     membership.Env
	Member  *membership.Member
	Secrets *membership.Secrets
	Service *membership.Service // for other nodes
	Store   *store.Deferred     // the cluster as people see it

	Link      *cluster.Link
	Events    *cluster.Events
	heartbeat *cluster.Heartbeat
	Metrics   *metrics.Metrics
	Hosts     hosts.Hosts
	Disk      *reserve.Monitor
	Settings  *settings.Keeper

	API          *api.API
	address      network.Address
	machine      machine.Health
	pool         *volumes.Pool
	leases       volumes.Leases
	Volumes      volumes.Data
	Images       *images.Exchange
	Logs         logs.Finder
	LeftTasks    machine.LeftTasks
	ControlPlane *controlplane.ControlPlane
	Agent        agent.Agent
	Leader       *leader.Leader
	worker       *cluster.Worker

	addons []Addon
}

// Run runs this machine as a node until ctx ends or somebody stops it.
func Run(ctx context.Context, cfg Config) (err error) {
	if os.Geteuid() != 0 {
		return fmt.Errorf("run: must be root to run containers; try: sudo warren run")
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(50) // small machines: memory is scarcer than time
	}
	if !cfg.Pprof {
		runtime.MemProfileRate = 0 // nobody could read the samples, and they are never freed
	}
	stopped, shutdown := context.WithCancel(ctx) // for good: no other process takes the place of this one
	defer shutdown()
	n := New(stopped, cfg)
	if isOwn, err := n.Program.Launch(ctx); !isOwn {
		return err
	}
	if err := control.CheckContracts(v1.Kinds, n.Contracts()); err != nil {
		return err
	}
	n.API.Exit = shutdown
	n.Secrets.Start(n.ctx)
	if err := n.API.Socket.TakeUnlockKey(cfg.UnlockKeyFile); err != nil {
		return err
	}
	lock, err := membership.LockDir(cfg.RunDir, 0o755)
	if err != nil {
		return fmt.Errorf("run: %w", err)
	}
	defer lock.Close() // last of all: warren stop waits for it
	end := n.Program.Watch(stopped)
	defer func() { end(err) }()
	ownLog := logs.Keep(cfg.RunDir, cfg.Log, cfg.LogBuffer)
	n.API.Server = n.newServer(ownLog)
	defer func() {
		if err != nil { // which is printed, and not logged
			_, _ = fmt.Fprintf(logs.Writer(ownLog), "warren: %v\n", err)
		}
	}()
	if err := n.Parts.Start(n.ctx, n.API.Part()); err != nil {
		return err
	}
	return n.superviseDisk(stopped, func() error { return n.runToEnd(n.ctx, stopped) })
}

// runToEnd runs the parts until ctx ends, and stops them. Unless stopped has ended, another process may take over.
func (n *Node) runToEnd(ctx, stopped context.Context) error {
	err := n.runParts(ctx)
	n.Log.Info("stopping; tasks keep running")
	timeout := 10 * time.Second
	if errors.Is(context.Cause(ctx), membership.ErrRestart) {
		err = context.Cause(ctx) // other errors only say what it has cut short
		timeout = time.Second    // clients with open calls find another manager
	}
	again := errors.Is(err, etcd.ErrBroken) || errors.Is(err, membership.ErrRestart)
	if again {
		n.API.Socket.KeepSocket()
	}
	if errors.Is(err, etcd.ErrBroken) {
		defer n.replaceIfStuck(stopped, err).Stop()
	}
	within, done := context.WithTimeout(context.Background(), timeout)
	defer done()
	n.Parts.Stop(within, func() { n.Restart(nil) })
	switch {
	case again && stopped.Err() != nil:
		return os.Remove(filepath.Join(n.RunDir, server.SocketName)) // kept for a process that does not come
	case again:
		return n.reexec(err)
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return nil
	}
	return err
}

// brokenStopTimeout is how long the parts have to stop after etcd has failed.
const brokenStopTimeout = 5 * time.Second

// replaceIfStuck replaces the process unless the timer is stopped. A broken etcd may hold locks for which parts wait.
func (n *Node) replaceIfStuck(stopped context.Context, why error) *time.Timer {
	return time.AfterFunc(brokenStopTimeout, func() {
		if stopped.Err() == nil {
			n.Parts.LogFailure("node", n.reexec(why))
		}
	})
}

// runParts starts the parts behind the API, and returns when the node ends.
func (n *Node) runParts(ctx context.Context) error {
	if err := n.Parts.Start(ctx, n.storePart(), n.pool.Part(), n.machine.HostPart()); err != nil {
		return err
	}
	n.Metrics.Registry.MustRegister(&metrics.Machine{Version: Version, Meter: &n.Hosts, Leading: n.Leader.IsLeader, Node: n.Self.Name, Dir: n.DataDir})
	parts, ended := n.managerParts, (<-chan struct{})(nil)
	if n.Self.IsWorker() {
		parts = n.workerParts
	} else {
		ended = n.Member.Etcd.Load().Done()
	}
	n.Settings.Load() // before the first connection and the first task
	if err := n.Parts.Start(ctx, append(parts(), n.addonParts(func(a Addon) func() []part.Part { return a.Parts })...)...); err != nil {
		return err
	}
	n.Log.Info("node is up", "node", n.Self.Name, "cluster", n.Self.Cluster, "role", n.Self.Role(), "version", Version, "data", n.DataDir, "socket", filepath.Join(n.RunDir, server.SocketName))
	n.Parts.Go(debug.FreeOSMemory) // unpacking programs and replaying logs took some that a node may not need for days
	n.Parts.Go(func() { idle.TrimAfterWork(ctx) })
	if !chans.Wait(ctx, ended) {
		return context.Cause(ctx)
	}
	return n.Member.Ended(ctx, n.Member.Etcd.Load().Err())
}

// reexec replaces this process: a broken etcd can be opened only by another one.
func (n *Node) reexec(why error) error {
	n.Log.Info("restarting this process; tasks keep running", "cause", why.Error())
	err := n.Program.Replace(n.API.Socket.UnlockKey(), n.API.Socket.Environment())
	return fmt.Errorf("restart this process: %w", err)
}

// stalledStopTimeout is how long the parts have to stop while the disk is stalled.
const stalledStopTimeout = 5 * time.Second

// superviseDisk watches the disk while run starts, runs and stops the parts. Once the node is stopped, it does not wait
// for parts that hang with the disk: leaving them behind is no worse than kill -9.
func (n *Node) superviseDisk(stopped context.Context, run func() error) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(stopped)) // the disk may stall during the stop, too
	defer cancel()
	go n.Disk.WatchFaults(ctx)
	n.Metrics.Registry.MustRegister(metrics.DiskFault(n.machine.DiskFault))
	if err := n.Parts.Start(stopped, n.machine.DiskPart()); err != nil {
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
	n.Parts.LogFailure("api", new(stall.Guard).Within(time.Second, func() error { return n.API.Shutdown(ctx) }))
	n.Parts.LogFailure("daemons", n.API.StopDaemons(ctx))
	return nil
}
