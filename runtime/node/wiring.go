package node

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/cluster/leader"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/host/network/firewall"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/api"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/controlplane"
	"warren.io/warren/runtime/node/images"
	"warren.io/warren/runtime/node/logs"
	"warren.io/warren/runtime/node/machine"
	"warren.io/warren/runtime/node/machine/settings"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/node/network"
	"warren.io/warren/runtime/node/volumes"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// New returns a node of which nothing has started. It runs until ctx ends at most.
func New(ctx context.Context, cfg Config) *Node {
	n := &Node{Config: cfg, Store: store.NewDeferred("warren is starting"), Metrics: metrics.New(), heartbeat: cluster.NewHeartbeat()}
	n.ctx, n.Restart = context.WithCancelCause(ctx)
	n.Program = newInstalledProgram()
	n.Parts.Log, n.Self.DataDir, n.Self.Locate = n.Log, n.DataDir, n.address.Locate
	n.env = membership.Env{Self: &n.Self, Log: n.Log, Go: n.Parts.Go, Restart: n.Restart, SetHealth: n.Parts.Health.Set, API: n.Store}
	n.address = network.Address{Env: n.env, ListenFlag: n.ListenFlag, AdvertiseFlag: n.AdvertiseFlag,
		Listen: n.Listen, Advertise: n.Advertise, Detected: n.AddressDetected}
	n.Disk = reserve.NewMonitor(n.DataDir)
	n.Disk.Reserve.Freeze = containers.Freezer(n.DataDir, n.Log)
	n.machine = machine.Health{Disk: n.Disk, Hosts: &n.Hosts}
	n.Leader = &leader.Leader{Log: n.Log, Metrics: n.Metrics,
		Offline: n.address.IsOffline, LinkLost: n.address.IsLinkLost, FindImage: n.Hosts.FindImage}
	n.wireMembership()
	n.Settings = &settings.Keeper{DataDir: n.DataDir, Local: n.OwnSettings, Locked: n.LockedSettings, Log: n.Log.WithName("settings")}
	n.Link.ConnectSettings(n.Settings)
	n.Events = cluster.NewEvents(n.Link, n.Log)
	n.address.OnEvent = n.Events.Enqueue
	n.worker = &cluster.Worker{Env: n.env, RunDir: n.RunDir, Link: n.Link, Secrets: n.Secrets, Heartbeat: n.heartbeat, Disk: n.Disk, Hosts: &n.Hosts}
	n.ControlPlane = &controlplane.ControlPlane{Env: n.env, Version: Version, RunDir: n.RunDir, Networks: n.Networks,
		Link: n.Link, Events: n.Events, Service: n.Service, Leader: n.Leader, Hosts: &n.Hosts, Metrics: n.Metrics}
	n.ControlPlane.Connect()
	n.API = &api.API{Log: n.Log, Version: Version, RunDir: n.RunDir, MetricsListen: n.MetricsListen, Member: n.Member, Secrets: n.Secrets,
		Leader: n.Leader, Hosts: &n.Hosts, Socket: api.Handover{Log: n.Log, RunDir: n.RunDir, KeysDir: n.Self.KeysDir()}}
	n.pool = &volumes.Pool{Env: n.env, Size: n.VolumePool, Disk: n.Disk, Hosts: &n.Hosts, Events: n.Events}
	n.leases = volumes.Leases{Env: n.env, RunDir: n.RunDir, Link: n.Link, Leader: n.Leader}
	n.Volumes = volumes.Data{Link: n.Link, Hosts: &n.Hosts, Store: n.Store, API: n.API}
	n.Images = &images.Exchange{Log: n.Log, Link: n.Link, Events: n.Events, Hosts: &n.Hosts, Dir: images.NewDirImporter(n.ImagesDir)}
	n.Images.Connect(n.Disk)
	n.Logs = logs.Finder{Store: n.Store, Nodes: &n.Hosts, Self: func() string { return n.Self.Name }, IsWorker: n.Self.IsWorker}

	// These were made first, since they are handed to the parts, but call the parts in turn.
	n.Disk.Log, n.Disk.Record, n.Disk.Volumes, n.Disk.CacheError = n.Log, n.Events.RecordHost, n.machine.VolumeSizes, n.Link.CacheError
	n.Hosts.Store, n.Hosts.Self, n.Hosts.CheckManager = n.Store, n.Logs.Self, n.Link.CheckManager
	n.Hosts.Dial, n.Hosts.CallsFrom = n.Service.Conns.DialNode, n.Service.Conns.Tunnels.CallsFrom
	n.Leader.Membership = n.Service
	n.Service.Autolock.OnChange = n.ControlPlane.RecordChange

	n.Parts.Health.Set("store", errors.New("is starting"))
	n.attachAddons()
	if n.ImagesDir != "" {
		n.Parts.Health.Set("images-dir", errors.New("not read yet"))
	}
	return n
}

// wireMembership connects the node with what it does as a member of a cluster.
func (n *Node) wireMembership() {
	n.LeftTasks = machine.LeftTasks{DataDir: n.DataDir, RunDir: n.RunDir, Containerd: n.Containerd, Log: n.Log}
	n.Member = &membership.Member{
		Env: n.env, MoreManagers: n.Managers, StopLeftTasks: n.LeftTasks.StopSuperseded, StopEverything: n.LeftTasks.StopReplaced,
		Config: etcd.Config{OnCommit: n.Metrics.Committed, ReleaseReserve: n.Disk.MakeRoom, AllowOnLowSpace: controlplane.CreatesNothing,
			Reserve: n.Disk.Reserve, CloseTimeout: 2 * time.Second}, // it costs nothing, since no process opens the store twice
		StopTasks: func(ctx context.Context) {
			if h, err := n.Hosts.Local(); err == nil {
				n.Parts.LogFailure("tasks", h.StopAll(ctx))
			}
		},
	}
	n.Secrets = membership.NewSecrets(n.Member)
	n.Service = membership.NewService(n.Member, n.Secrets)
	n.Link = &cluster.Link{Self: &n.Self, Member: n.Member, Conns: n.Service.Conns}
	n.Member.Refuse, n.Member.Redirect = n.Link.Refuse, n.Link.AskManager
	n.Service.Conns.Nodes.Contracts = registry.AgentContracts()
	n.Service.Heartbeats.IsLeader, n.Service.Heartbeats.OnHeartbeat = n.Leader.IsLeader, n.Leader.RecordHeartbeat
	n.Service.Heartbeats.Interval = n.heartbeat.Interval
}

// newServer connects each call of the API with the part that answers it.
func (n *Node) newServer(ownLog *logs.NodeLog) *server.Server {
	debug := logs.DebugReporter{Version: Version, DataDir: n.DataDir, RunDir: n.RunDir, Log: n.LogBuffer, Metrics: n.Metrics.Handler(),
		Host: func() (logs.DebugHost, error) { return n.Hosts.Local() }}
	answers := cluster.OwnTasks{Store: n.Store, IsWorker: n.Self.IsWorker, Host: func() (host.Tasks, error) { return n.Hosts.Local() }}
	watched := cluster.LiveWatches{Store: answers, AwaitCutOff: n.Link.AwaitCutOff}
	why := api.Explainer{Link: n.Link, Leader: n.Leader, Hosts: &n.Hosts, Logs: n.Logs, Store: answers, Checks: n.Parts.Checks}
	why.ImportsRecovered = n.ImportsRecovered
	m := n.ControlPlane
	c := server.Config{
		Store: admission.Tasks{Store: watched, IsWorker: n.Self.IsWorker}, Kinds: v1.Kinds, Log: n.Log.WithName("api"),
		Hosts: &n.Hosts, Logs: n.Logs, Volumes: n.Volumes, CheckManager: func() error { return n.Link.CheckManager() },
		Health: n.Parts.Checks, Info: n.API.Info, Stop: n.API.StopNode, Metrics: n.Metrics.Handler(), Debug: debug.Report, Why: why.Explain,
		Graph:      func() []string { return control.Graph(n.Contracts()) },
		Membership: n.Service.API(), Nodes: &n.Service.Conns.Nodes, SuccessorEpoch: n.Self.SuccessorEpoch, Claim: n.Self.Claim,
		Backup: m.SendBackup, Audit: m.ReadAudit, RecordCall: m.RecordCall,
		Scrapers: n.scraperOf,
		Peers: server.Peers{Match: etcd.IsPeerRequest, ConnContext: etcd.ConnContext, Handler: func() http.Handler {
			if s := n.Member.Etcd.Load(); s != nil {
				return s.Handler()
			}
			return nil
		}},
	}
	if n.Operations != nil {
		o := &machine.Operations{Version: Version, RunDir: n.RunDir, RebootCommand: n.Operations.RebootCommand, Log: n.Log, OwnLog: ownLog,
			Store: n.Store, Link: n.Link, Events: n.Events, Service: n.Service, Hosts: &n.Hosts, Disk: n.Disk, Audit: &m.Audit,
			Checks: n.Parts.Checks, CheckNext: n.checkNext, Restart: n.restartOnRequest, AccessLog: n.AccessLog}
		router := o.Router(n.Operations.Check)
		router.Local.ResumeReboot(n.ctx)
		if n.Box != nil {
			c.Retirement = o.Retirement(router, n.Box, n.Program.Fallback)
		}
		c.NodeOperations, n.API.Reboots = router, o.Window(router.Local)
	}
	if n.Pprof {
		c.Pprof = logs.Pprof()
	}
	for _, a := range n.addons {
		if a.API != nil {
			a.API(&c)
		}
	}
	return server.New(c)
}

func (n *Node) scraperOf(name string) (other server.Scraper, isLocal bool, err error) {
	if name == "" || name == n.Self.Identity().Name {
		return nil, true, nil
	}
	if err := n.Link.CheckManager(); err != nil {
		return nil, false, err
	}
	other, err = n.Service.Conns.DialNode(name)
	return other, false, err
}

func (n *Node) agentConfig(unknown *agent.UnknownTasks) agent.Config {
	options := n.Options
	if ip, err := netip.ParseAddr(netif.HostOfNodeAddress(n.address.AdvertiseFlag)); err == nil && ip.IsGlobalUnicast() { // who reaches the API there may reach the mesh
		options.Mesh.Endpoints = append(slices.Clip(options.Mesh.Endpoints), netip.AddrPortFrom(ip, uint16(options.Mesh.Port)))
	}
	options.Mesh.Preferred = n.address.Preferred()
	options.Registry.Peers, options.Registry.Elsewhere = n.Hosts.ImagePeers.Find, n.Images.ResolveElsewhere
	config := agent.Config{
		Options: options, Version: Version, DataDir: n.DataDir, RunDir: n.RunDir, KeysDir: n.Self.KeysDir(), APIPort: firewall.PublicPort(n.address.Listen),
		PoolOff: n.VolumePool == pool.Off, EvictionOff: n.EvictionOff, Settings: n.Settings, AllowedPaths: &n.Settings.HostPaths,
		Controllers: registry.Agent{
			Cluster: n.Self.Cluster,
			Node: agentnode.Controller{Node: n.Self.Name, Role: n.Self.Role(), Address: n.address.Advertise, SetHeartbeat: n.heartbeat.SetInterval,
				SetRole: func(role v1.Role) { n.worker.SetRole(n.ctx, role) }, Keys: n.Secrets.Trust},
			Disconnected: n.Link.Disconnected, Applied: n.heartbeat.SetApplied, Copies: &n.Images.Copies,
		},
		Store: n.Link.Store, Log: n.Log, Metrics: n.Metrics, Disk: n.Disk, SetHealth: n.Parts.Health.Set, OnEvent: n.Images.HostEvent, NewEvent: n.Events.New,
		OnOpen: func(h *containers.Host, mesh host.Mesh) {
			n.Images.Dir.Host = images.RecordingHost{Host: h, Records: n.Hosts.ImageRecords}
			var backups host.VolumeBackups
			if n.VolumeBackups != nil {
				backups = n.VolumeBackups(h)
			}
			n.Hosts.ImagePeers.OnStandby = h.ServeStandby
			n.Hosts.Open(h, backups, mesh)
		},
		OnMesh: n.Hosts.ImagePeers.Serve, FetchVolume: n.Volumes.Fetch, Unknown: unknown,
		DialStandby: n.Hosts.ImagePeers.DialStandby, ConfirmWriter: n.leases.ConfirmPrimary,
		FallbackVersion: n.Program.Fallback, Installed: n.Program.Installed(),
		RollbackImages: n.Hosts.Repositories.Needed, ServeAPI: n.API.ForTasks(n.Link),
		ServeDocker: n.API.ForDockerSockets(n.Link),
	}
	for _, a := range n.addons {
		config.Addons = append(config.Addons, a.Agent)
	}
	config.Successor, config.Rehearsal = n.Self.SuccessorEpoch() > 0, n.Self.IsRehearsal()
	if n.Self.IsWorker() {
		config.OnStranger = n.Link.Uplink.NoteStranger
	}
	if w := n.API.Reboots; w != nil {
		config.Controllers.Rebooter, config.StartRebooter = w, w.Start
	}
	return config
}
