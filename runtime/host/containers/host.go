// Package containers runs tasks as containers. containerd runs inside this process, with shim processes of ours as their parents. Tasks outlive this
// process. What is needed to take them over again is kept in the labels of their containers and on the machine, nowhere else.
package containers

import (
	"context"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/containerd/v2/version"
	"github.com/go-logr/logr"
	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/embedded"
	"warren.io/warren/runtime/host/containers/layout"
	"warren.io/warren/runtime/host/containers/logstore"
	"warren.io/warren/runtime/host/containers/mounts"
	"warren.io/warren/runtime/host/containers/runtimespec"
	"warren.io/warren/runtime/host/containers/shims"
	"warren.io/warren/runtime/host/containers/sources"
	"warren.io/warren/runtime/host/containers/taskexec"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/devices"
	"warren.io/warren/runtime/host/machine/eviction"
	"warren.io/warren/runtime/host/machine/gauge"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/shares"
)

// Config says where a host keeps its files and what it works with. The functions are called often and must return at once. OnChange, OnMeasurement,
// OnEvent, OnShortage and FreeReserve may be nil.
type Config struct {
	DataDir string // has containerd/, bin/, emptydirs/ and logs/
	RunDir  string // has containerd/, s/, runc/ and tasks/; a reboot empties it
	// Socket is that of an existing containerd. If it is empty, one runs inside this process.
	Socket string
	// Instance tells the cgroups and sockets of this node from those of other nodes on the same machine. The default is InstanceOf(DataDir).
	Instance string
	NodeName string
	// Cluster is the id of the cluster, which containers have as a label. Containers of another cluster are left alone.
	Cluster string
	Network host.Network
	Log     logr.Logger
	// OnChange is called after each change of what Observe returns.
	OnChange func()
	// OnMeasurement is told what this host does and sees, for metrics.
	OnMeasurement func(host.Measurement)
	// OnEvent is told what people should hear.
	OnEvent func(host.Event)
	// OnShortage is called after each change of what Shortages returns.
	OnShortage func()
	// PoolOff keeps new volumes out of the automatic pool.
	PoolOff bool
	// EvictionOff leaves shortages to the kernel. They are still reported.
	EvictionOff bool
	// ImageGC says when images that nobody needs are removed, and Registry how they are pulled.
	ImageGC  images.GC
	Registry registry.Config
	// RollbackImages is that of images.Config.
	RollbackImages func(context.Context) ([]string, error)
	// KeptLogs limits the logs of removed tasks. If it is nil, none is deleted.
	KeptLogs *host.LogRetention
	// FreeReserve gives a piece of the reserve back to a full disk. It returns false when there is none left.
	FreeReserve func() bool
	// Reserve, if set, lends what it takes to start and remove containers on a full disk.
	Reserve *reserve.Reserve
	// Decrypt returns the content of a Secret or Config by key.
	Decrypt func(host.Source) (map[string][]byte, error)
	// ServeAPI serves a connection to the API socket of a task, until either side or ctx ends.
	ServeAPI func(ctx context.Context, task string, conn net.Conn)
	// ServeDocker is like ServeAPI, for the Docker socket.
	ServeDocker func(ctx context.Context, task string, conn net.Conn)
	// HostPaths are the files and directories of this machine that tasks may mount, with all below them.
	HostPaths []string
	// AllowedPaths, if set, takes the place of HostPaths.
	AllowedPaths *host.AllowedPaths
	// Devices are those that tasks may have, nil for none.
	Devices *devices.Pool
}

// InstanceOf returns the id of the node that keeps its data in dataDir.
func InstanceOf(dataDir string) string {
	if abs, err := filepath.Abs(dataDir); err == nil {
		dataDir = abs
	}
	sum := sha256.Sum256([]byte(dataDir))
	return hex.EncodeToString(sum[:4])
}

// Host runs the containers of a node. It is made of parts, each with its own state. The exported methods of the
// embedded ones are public API.
type Host struct {
	*env
	*table
	*imageStore
	*pullService
	*limits
	*volumeSupervisor
	host.TaskExec

	puller      puller
	etc         EtcWriter
	hostPaths   mounts.HostPaths
	mounts      mounts.Maker
	shares      *shares.Supervisor
	volumes     *volumes.Store
	exec        taskexec.Tasks
	sources     sources.Store
	shims       *shims.Set
	appArmor    runtimespec.AppArmor
	programs    embedded.Programs
	runcCopyErr error
	daemon      *embedded.Daemon // nil with an existing containerd
	cancel      context.CancelFunc
	createSlots chan struct{} // has an element for each process that is being made
	users       mounts.Users
	orphans     orphans
	shutdown    shutdown
	short       *eviction.Supervisor
	history     *gauge.History
}

// embeddedNamespace is our namespace in the containerd inside this process.
const embeddedNamespace = "warren"

// These aliases keep the embedded fields of Host unexported.
type (
	imageStore = images.Store
)

// env is what all parts of a host work with.
type env struct {
	cfg        Config
	log        logr.Logger
	paths      layout.Paths
	namespace  string // in containerd
	client     *client.Client
	plain      *client.Client  // with an existing containerd: has the images of client
	ctx        context.Context // ends with Close; carries the namespace
	background sync.WaitGroup
	groups     *cgroups.Tree
	room       reserve.Lender
	crash      *images.CrashMarker
	logs       *logstore.Store
	roots      mounts.RootPool
	keepLogs   atomic.Bool // tasks are stopped that start again with this node
}

var (
	_ host.Tasks     = (*Host)(nil)
	_ release.Images = (*Host)(nil)
	_ host.Logs      = (*Host)(nil)
	_ host.Volumes   = (*Host)(nil)
	_ host.Snapshots = (*Host)(nil)
)

func (c *Config) setDefaults() {
	if c.Instance == "" {
		c.Instance = InstanceOf(c.DataDir)
	}
	if c.OnChange == nil {
		c.OnChange = func() {}
	}
	if c.OnShortage == nil {
		c.OnShortage = func() {}
	}
	if c.OnEvent == nil {
		c.OnEvent = func(host.Event) {}
	}
	if c.OnMeasurement == nil {
		c.OnMeasurement = func(host.Measurement) {}
	}
	if c.FreeReserve == nil {
		c.FreeReserve = func() bool { return false }
	}
	if c.Devices == nil {
		c.Devices = &devices.Pool{}
	}
}

// Open starts containerd, or connects to cfg.Socket, and begins to adopt the tasks that run. It returns before that is done: until then the error of
// Observe is host.ErrNotReady.
func Open(ctx context.Context, cfg Config) (*Host, error) {
	cfg.setDefaults()
	p, err := layout.New(cfg.DataDir, cfg.RunDir, cfg.Instance)
	if err != nil {
		return nil, err
	}
	service := systemd.TasksUnit(cfg.Instance, cfg.Log)
	groups, err := cgroups.NewTree(service.Cgroup(), cfg.Instance)
	if err != nil {
		return nil, fmt.Errorf("read control groups: %w", err)
	}
	e := &env{cfg: cfg, log: cfg.Log, paths: p, namespace: embeddedNamespace, groups: groups, logs: logstore.New(p.Logs)}
	if cfg.Socket != "" {
		e.namespace = "warren-" + cfg.Instance // others may use that containerd, too, even another node of ours
	}
	life, cancel := context.WithCancel(namespaces.WithNamespace(context.WithoutCancel(ctx), e.namespace))
	e.ctx = life
	e.room = reserve.Lender{Reserve: cfg.Reserve, ContainerdRoot: p.ContainerdRoot}
	h := &Host{env: e, table: newTable(), cancel: cancel, etc: EtcWriter{Paths: p, Log: cfg.Log},
		limits:   &limits{env: e, service: service, support: cgroups.ReadSupport("/"), reserved: -1},
		appArmor: runtimespec.AppArmor{Name: "warren-" + cfg.Instance, Log: cfg.Log},
		sources:  sources.Store{Dir: p.Secrets, Node: cfg.NodeName, Decrypt: cfg.Decrypt},
		shutdown: shutdown{now: make(chan struct{})},
		// A start costs about 60 ms of processor time in several processes. More at once only make each one later.
		createSlots: make(chan struct{}, 2*runtime.GOMAXPROCS(0)+2)}
	h.makeParts()
	reserve.Thaw(groups, h.log)
	loan := h.room.Borrow(reserve.Store)
	err = h.start(ctx)
	loan.End()
	if err != nil {
		cancel()
		return nil, err
	}
	h.exec = taskexec.Tasks{Config: taskexec.Config{Client: h.client, Context: life, Dir: p.Commands, Log: h.log,
		State: h.runningState, Group: groups.Group, Slots: h.createSlots, Go: h.background.Go, Suspect: h.suspectShim,
		SecretEnv: h.sources.SecretEnv}}
	h.TaskExec = h.exec
	h.reportSupport()
	h.allowInotify()
	h.background.Go(func() { h.appArmor.Load() }) // an upgrade starts no task
	h.background.Go(h.adoptAll)
	h.background.Go(h.imageStore.Run)
	h.background.Go(h.watchMemory)
	h.background.Go(h.keepHistory)
	if cfg.KeptLogs != nil {
		h.background.Go(func() { h.logs.Run(life, *cfg.KeptLogs, h.log) })
	}
	return h, nil
}

// makeParts makes the parts that are needed before containerd runs.
func (h *Host) makeParts() {
	cfg := &h.cfg
	h.volumes = volumes.Open(cfg.DataDir, h.log.WithName("volumes"))
	h.volumes.RetryWithRoom, h.volumes.PoolOff = h.room.Retry, cfg.PoolOff
	h.shares = &shares.Supervisor{RunDir: h.paths.Run, Log: h.log, Groups: h.groups, Unit: h.service,
		Sources: h.sources, Volumes: h.volumes, Tasks: h.list, Emit: h.emit, OnChange: cfg.OnChange}
	h.volumeSupervisor = newVolumeSupervisor(h.ctx, h.volumes, volumeConfig{NodeName: cfg.NodeName, Log: h.log,
		Groups: h.groups, Leases: h.shares.Leases(), Tasks: h.list, Emit: h.emit, Go: h.background.Go, SignalStop: h.stopForVolume,
		Locks: restoreLocks{h.table}})
	h.shims = &shims.Set{Ctx: h.ctx, Log: h.log, Paths: h.paths, Namespace: h.namespace, External: cfg.Socket,
		Groups: h.groups, Unified: h.support.Unified, Unit: h.service, Emit: h.emit, StopSettings: h.stopSettings,
		IsOfThisBoot: func(name string) bool { return h.copiedRecord(name).Boot == images.BootID() }}
	h.hostPaths = mounts.HostPaths{DataDir: cfg.DataDir, NodeName: cfg.NodeName, Fixed: cfg.HostPaths,
		Allowed: cfg.AllowedPaths, Log: h.log}
	h.mounts = mounts.Maker{Paths: h.paths, NodeName: cfg.NodeName, Log: h.log, Emit: h.emit, Sources: h.sources,
		HostPaths: &h.hostPaths, Shares: h.shares, Volumes: h.volumes,
		ReadPart: func(sum digest.Digest) ([]byte, error) { return h.imageStore.ReadPart(h.ctx, sum) }}
	h.short, h.history = h.newShortages(), h.newHistory()
}

// start runs containerd.
func (h *Host) start(ctx context.Context) error {
	h.hostPaths.Init(h.paths.Bin)
	if err := h.paths.Make(); err != nil {
		return err
	}
	from, err := registry.New(h.cfg.Registry)
	if err != nil {
		return err
	}
	from.OnReceived = func(bytes int) { h.cfg.OnMeasurement(host.Measurement{Kind: host.ImageBytes, Bytes: int64(bytes)}) }
	h.crash = images.OpenCrashMarker(h.cfg.DataDir, h.log)
	if h.programs, err = embedded.UnpackPrograms(embeddedAssets, h.paths.Bin, h.crash.MachineCrashed()); err != nil {
		return err
	}
	if runc, err := embedded.RuncOffXFS(h.programs, h.paths.BinCopies); err == nil {
		h.programs.Runc = runc
	} else { // a run directory without room for it must not stop all tasks
		h.runcCopyErr = fmt.Errorf("cannot copy it to %s: %w (try: make room there, and restart warren)",
			h.paths.BinCopies, err)
		h.log.Error(err, "cannot copy runc off XFS; use a kernel with the fix for CVE-2026-64600", "to", h.paths.BinCopies)
	}
	store := images.Config{Namespace: h.namespace, DataDir: h.cfg.DataDir, Registry: from, GC: h.cfg.ImageGC, Crash: h.crash, Log: h.log,
		OnEvent: h.emit, OnMeasurement: h.cfg.OnMeasurement, Wanted: h.wantedImages, RemoveSpareRoots: h.roots.RemoveSpares,
		RollbackImages: h.cfg.RollbackImages}
	if h.cfg.Socket != "" {
		if err := mount.SetTempMountLocation(h.paths.TempMounts); err != nil { // the default is /tmp
			return fmt.Errorf("create directory: %w", err)
		}
		h.plain, err = client.New(h.cfg.Socket, client.WithDefaultNamespace(h.namespace))
		if err == nil {
			h.client, err = client.New(h.cfg.Socket, client.WithDefaultNamespace(h.namespace),
				client.WithServices(client.WithImageStore(images.PreserveLabels(h.plain.ImageService()))))
		}
		if err != nil {
			return fmt.Errorf("connect to containerd at %s: %w", h.cfg.Socket, err)
		}
	} else {
		if err := h.shims.FinishRemovals(); err != nil {
			return fmt.Errorf("clean up after a killed containerd: %w", err)
		}
		h.shims.PrepareLoad()
		if err := h.repairDatabases(ctx); err != nil {
			return err
		}
		p := h.paths
		if h.daemon, err = embedded.Start(ctx, embedded.Config{Root: p.ContainerdRoot, State: p.ContainerdState, TempMounts: p.TempMounts,
			Socket: p.Socket, ShimSockets: p.ShimSockets, Log: h.log}); err != nil {
			return err
		}
		h.client = h.daemon.Client
		store.ContentDir = filepath.Join(p.ContainerdRoot, "io.containerd.content.v1.content")
	}
	store.Client, h.shims.Client, h.roots.Client = h.client, h.client, h.client
	h.imageStore = images.New(h.ctx, store)
	h.puller = puller{Store: h.imageStore, Sources: h.sources}
	h.pullService = newPullService(h.puller, h.namespace, h.list)
	return nil
}

// Close ends this host and its containerd. Tasks go on. What is being made is finished, or made again by the next Open.
func (h *Host) Close() error {
	h.cancel()
	h.background.Wait()
	h.shims.Close()
	h.imageStore.Close()
	if h.daemon != nil {
		h.daemon.Stop()
		return h.crash.Close()
	}
	return errors.Join(h.client.Close(), h.plain.Close(), h.crash.Close())
}

// SetKeptLogs replaces Config.KeptLogs, unless that is nil.
func (h *Host) SetKeptLogs(limits host.LogRetention) { h.logs.SetLimits(limits) }

// UpdateResolvConf updates the files of all tasks after the shared one has changed.
func (h *Host) UpdateResolvConf(shared string) { h.etc.UpdateResolvConf(shared) }

// PullImage implements host.Images. The store has a method of this name, too, which knows no credentials.
func (h *Host) PullImage(ctx context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	return h.pullService.PullImage(ctx, r, progress)
}

// ImageReader returns how other nodes read the images that are here.
func (h *Host) ImageReader() host.ImageReader { return images.NewReader(h.imageStore) }

// ImageRegistry returns how clients of registries push and pull the images that are here.
func (h *Host) ImageRegistry() host.ImageRegistry { return images.NewRegistry(h.imageStore) }

// Version names the containerd that this host uses.
func (h *Host) Version() string {
	if h.daemon == nil {
		return "containerd at " + h.cfg.Socket
	}
	return "containerd " + version.Version
}

//go:embed assets
var embeddedAssets embed.FS

// RuncCopyError returns why runc has to run from XFS, or nil.
func (h *Host) RuncCopyError() error { return h.runcCopyErr }
