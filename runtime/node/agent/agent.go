// Package agent runs the tasks of a node: it opens containerd, the networks and the mesh, and runs the controllers that act on this machine.
package agent

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	agentnetwork "warren.io/warren/controllers/agent/network"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/agent/tasks"
	imagerecords "warren.io/warren/controllers/images"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/images"
	imageregistry "warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/host/machine/devices"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/host/network/floating"
	"warren.io/warren/runtime/host/network/loadbalancer"
	"warren.io/warren/runtime/host/network/wireguard"
	"warren.io/warren/runtime/host/volumes/standby"
	"warren.io/warren/runtime/internal/idle"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/store"
)

// Options are those of the command line.
type Options struct {
	Containerd string // socket of a containerd to use instead of the built-in one
	Registry   imageregistry.Config
	ImageGC    images.GC
	KeptLogs   *host.LogRetention
	HostPaths  []string      // that tasks may mount
	Devices    *devices.Pool // that tasks may have
	Mesh       MeshOptions
	Ingress    host.IngressListen
	// Examine returns what is wrong with the machine. It may be nil.
	Examine func() host.Fitness
	// WatchConfig reports whether the configuration would allow another start, until ctx ends. It may be nil.
	WatchConfig func(ctx context.Context, report func(error))

	IPv6Publish  bool // published ports answer on IPv6
	IPv6Outbound bool // tasks reach IPv6 hosts
	DirectAccess bool // other machines reach tasks and virtual IPs

	BypassFirewall host.Bypass

	devices map[string][]string // for Devices.Declare
}

// MeshOptions are about this node's end of the mesh.
type MeshOptions struct {
	Port      int
	Endpoints []netip.AddrPort // where other nodes reach it, besides those that it detects
	KeyAge    time.Duration
	Preferred []netip.Addr // see wireguard.Config
}

// Config is what an Agent works with.
type Config struct {
	Options
	Version, DataDir, RunDir, KeysDir string
	APIPort                           int  // at which it listens for other machines, or 0
	PoolOff                           bool // keeps new volumes out of the automatic pool
	EvictionOff                       bool // leaves shortages to the kernel

	// Settings replace some of the Options, and AllowedPaths their HostPaths. Both may be nil.
	Settings     *settings.Keeper
	AllowedPaths *host.AllowedPaths

	// Controllers has what the controllers need from the rest of the node. The agent adds the machine.
	Controllers registry.Agent
	Addons      []Addon
	// StartRebooter prepares Controllers.Rebooter, if there is one.
	StartRebooter func(ctx context.Context, onChange func())
	Store         store.Store // the cluster, as far as this node may read and write it
	Log           logr.Logger
	Metrics       *metrics.Metrics
	Disk          *reserve.Monitor
	// SetHealth sets a line of /readyz.
	SetHealth func(name string, err error)
	// OnEvent takes what people should know about this machine. NewEvent makes the events of controllers.
	OnEvent  func(host.Event)
	NewEvent func(find func(meta.Key) (meta.Object, bool), source string, e control.Event, now time.Time) meta.Object
	// OnOpen is called when containers are up.
	OnOpen func(*containers.Host, host.Mesh)
	// OnMesh is called with the address of this node in the mesh, when there are other nodes.
	OnMesh func(netip.Addr)
	// Successor and OnStranger are those of wireguard.Config.
	Successor  bool
	OnStranger func(netip.Addr)
	// Rehearsal is set on a copy of a site, which must act on nothing outside its machine.
	Rehearsal bool
	// FetchVolume connects to the node that has the data of a volume.
	FetchVolume func(ctx context.Context, volume string) (io.ReadWriteCloser, error)
	// DialStandby connects a volume's node and its standby, and ConfirmWriter asks the managers for the lease of a writer.
	DialStandby   func(ctx context.Context, node string, at netip.Addr) (net.Conn, error)
	ConfirmWriter func(ctx context.Context, id string, r standby.Request) standby.Verdict
	// RollbackImages is that of images.Config.
	RollbackImages func(context.Context) ([]string, error)
	// ServeAPI and ServeDocker are those of containers.Config.
	ServeAPI, ServeDocker func(ctx context.Context, task string, conn net.Conn)
	// Unknown is set after a recovery.
	Unknown *UnknownTasks
	// FallbackVersion is that of host.LocalMachine.
	FallbackVersion func() string
	// Installed is the path of the installed program, which outlasts those of upgrades. Default: this program.
	Installed string
}

// Agent is the agent of a node.
type Agent struct {
	Config
	// Floating has the floating addresses of this machine, once Start has succeeded.
	Floating *floating.Addresses

	engine    *control.Engine
	network   *network.Network
	balancer  *loadbalancer.Balancer
	mesh      atomic.Pointer[wireguard.Mesh]
	host      *containers.Host
	secretKey *encryption.NodeKey
	logins    atomic.Pointer[[]host.Source] // the delivered Secrets of the setting registry-login
	fitness   *fitness
	onWayOut  []func()
	work      sync.WaitGroup // in the background

	meshClosed sync.Once
}

// Waker returns a function that has controllers look at everything again.
func (a *Agent) Waker(controllers ...string) func() {
	return func() {
		for _, name := range controllers {
			a.engine.Enqueue(name, "")
		}
	}
}

// hostEvent passes an event of the machine on. Images that a manager has deleted lose their records.
func (a *Agent) hostEvent(e host.Event) {
	if e.Reason == host.ReasonImagesRemoved && a.Controllers.Node.Role != v1.RoleWorker {
		a.Controllers.Collected.Add(e.Images)
		a.engine.Enqueue(imagerecords.CollectedName, "")
	}
	a.OnEvent(e)
}

// Start takes over the tasks that run, and prepares what the controllers work with.
func (a *Agent) Start(ctx context.Context) (err error) {
	c := &a.Controllers
	a.engine = &control.Engine{Name: "agent", Kinds: v1.Kinds, Store: store.View(a.Store, tasks.Visible(c.Node.Node)), Log: a.Log.WithName("agent"),
		Record: a.NewEvent, OnReconcile: a.Metrics.Reconciled}
	node := a.Waker(agentnode.Name)
	a.fitness = &fitness{onChange: node, failures: map[string]string{}}
	c.Node.Fitness, c.Node.SetExcused = a.fitness.get, a.fitness.excused.Store
	if a.Examine != nil { // first, so that the log has the cause if the start fails
		a.fitness.follow(ctx, a.Examine, a.reportFitness)
	}
	if a.WatchConfig != nil { // Stop must not wait for a stalled disk
		c.Node.CannotRestart = func() bool { return a.fitness.fails("config") }
		go a.WatchConfig(ctx, func(err error) { a.fitness.setFailure("config", "warren would not start again", err) })
	}
	c.Collected = &imagerecords.Collected{}
	a.Disk.OnChange = node
	a.work.Go(func() { _ = a.Disk.Run(ctx) })
	a.openSecretKey(ctx)
	if err := a.openNetwork(ctx); err != nil {
		return err
	}
	now := a.currentOptions()
	a.Devices.Declare(now.devices)
	a.Registry.Link = imageregistry.NewLink(now.Registry.Rate, now.Registry.Window, node)
	now.Registry.Link = a.Registry.Link
	tunnels, err := wireguard.Open(wireguard.Config{
		DataDir: a.DataDir, RunDir: a.RunDir, Instance: containers.InstanceOf(a.DataDir), Port: a.Mesh.Port, Endpoints: a.Mesh.Endpoints, KeyAge: a.Mesh.KeyAge,
		OnChange: a.Waker(agentnetwork.MeshName, agentnetwork.ServiceProxyName, agentnetwork.BlockagesName), OnEvent: a.OnEvent, Log: a.Log.WithName("mesh"),
		Disconnected: c.Disconnected, Preferred: a.Mesh.Preferred, Successor: a.Successor, OnStranger: a.OnStranger,
	})
	if err != nil {
		return err
	}
	a.mesh.Store(tunnels)
	a.host, err = containers.Open(ctx, containers.Config{
		DataDir: a.DataDir, RunDir: a.RunDir, Socket: a.Containerd, NodeName: c.Node.Node, Cluster: c.Cluster, Network: a.network,
		OnChange: a.Waker(agentnetwork.FloatingName, tasks.Name, agentnetwork.ServiceProxyName), // services must not lead to what has ended
		Log:      a.Log.WithName("containerd"), Registry: now.Registry, OnMeasurement: a.Metrics.Measured, ImageGC: a.ImageGC, OnEvent: a.hostEvent,
		Decrypt: a.Decrypt, HostPaths: a.HostPaths, FreeReserve: a.Disk.MakeRoom, Reserve: a.Disk.Reserve, Devices: a.Devices,
		AllowedPaths: a.AllowedPaths, ServeAPI: a.ServeAPI, ServeDocker: a.ServeDocker,
		KeptLogs: now.KeptLogs, OnShortage: node, PoolOff: a.PoolOff, EvictionOff: a.isEvictionOff(), RollbackImages: a.RollbackImages,
	})
	if err != nil {
		return fmt.Errorf("start containerd: %w", err)
	}
	a.fitness.setFailure("runc", "its runc is on XFS, within reach of CVE-2026-64600", a.host.RuncCopyError())
	a.network.OnResolvConf(func(path string) {
		a.host.UpdateResolvConf(path)
		a.wayOutChanged()
	})
	a.OnOpen(a.host, tunnels)
	a.openServices(ctx)
	a.openVolumes()
	a.Floating = a.openFloating(ctx)
	c.Floating = a.Floating
	c.Node.Network = &renumberingNetwork{Network: a.network, agent: a}
	c.Node.Machine = host.LocalMachine{Version: a.Version, Platforms: images.RunnablePlatforms(), Devices: a.Devices.Count, FallbackVersion: a.FallbackVersion}
	c.Node.Images, c.Node.Shortages = a.host, a.host.Shortages
	c.Node.SealKey, c.Node.DiskFull, c.Node.Downloads = a.secretKey.Public(), a.Disk.Full, a.Registry.Link
	c.Node.HostPaths, c.Node.FullVolumes = a.AllowedPaths.Or(a.HostPaths), a.Disk.FullVolumes
	c.Memory, c.ChangedFiles = a.host, a.host.HasChangedFiles
	c.Mesh, c.Tasks, c.Images, c.Volumes, c.Snapshots = joinedMesh{tunnels, a.OnMesh, a.fitness}, a.host, a.host, a.host, a.host
	c.Ledger = ledgerDir{Path: filepath.Join(a.DataDir, "cronjobs"), Log: a.Log.WithName("cronjobs"), MakeRoom: a.Disk.MakeRoom}
	c.Prefetcher = a.host
	c.Wake = func(controller string) { a.engine.Enqueue(controller, "") }
	if a.Unknown != nil {
		c.Tasks = a.Unknown.protect(a.host)
	}
	a.openStandbys()
	a.guardDisk(ctx)
	a.watchConnections(ctx)
	a.followSettings(ctx)
	a.openAddons(ctx)
	if a.Rehearsal {
		a.rehearse()
	}
	a.engine.Controllers = c.Controllers()
	if a.StartRebooter != nil {
		a.StartRebooter(ctx, a.Waker(agentnode.RebootName))
	}
	a.work.Go(func() { a.host.WatchImages(ctx, node) })
	a.work.Go(func() { a.watchDevices(ctx, node) })
	return nil
}

// Enqueue has the controller of the Node look at it again.
func (a *Agent) Enqueue() { a.engine.Enqueue(agentnode.Name, "") }

// Run runs the controllers until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	defer a.Metrics.Engines.Add(a.engine)()
	return a.engine.Run(ctx)
}

// Stop ends what keeps the tasks of this machine, which go on. The context of Start has ended.
func (a *Agent) Stop(context.Context) (err error) {
	a.work.Wait()
	a.closeMesh()
	if a.host != nil {
		err = a.host.Close()
	}
	if a.network != nil {
		a.network.Close()
	}
	return err
}

// Checks says how the mesh and the machine are, and which tasks a recovered store does not know.
func (a *Agent) Checks(ctx context.Context) (checks []rpc.Check) {
	tunnels := a.mesh.Load()
	if tunnels == nil { // not started
		return nil
	}
	c := rpc.Check{Name: "mesh", OK: true}
	if err := tunnels.Health(); err != nil {
		c.OK, c.Message = false, err.Error()
	}
	checks = append(checks, c)
	if cause := a.fitness.obstacle(); cause != "" {
		checks = append(checks, rpc.Check{Name: "machine", Message: cause})
	}
	if a.Unknown != nil {
		checks = append(checks, a.Unknown.Checks(ctx)...)
	}
	return checks
}

// devicesInterval is the time between two looks at the devices: some are plugged in, and drivers report late what they have.
const devicesInterval = 10 * time.Second

func (a *Agent) watchDevices(ctx context.Context, changed func()) {
	count := func() string { return fmt.Sprint(a.Devices.Count()) } // which sorts them
	for was := count(); idle.Wait(ctx, devicesInterval); {
		if now := count(); now != was {
			was = now
			changed()
		}
	}
}
