package node

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/apistore"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd"
	"warren.io/warren/runtime/host/firewall"
	"warren.io/warren/runtime/internal/api"
	"warren.io/warren/runtime/internal/api/explain"
	"warren.io/warren/runtime/internal/cluster"
	"warren.io/warren/runtime/internal/cluster/controlplane"
	"warren.io/warren/runtime/internal/images"
	"warren.io/warren/runtime/internal/logs/finder"
	"warren.io/warren/runtime/internal/logs/nodelog"
	"warren.io/warren/runtime/internal/machine"
	"warren.io/warren/runtime/internal/network"
	"warren.io/warren/runtime/internal/upgrade/runner"
	"warren.io/warren/runtime/internal/volume"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/debuginfo"
	"warren.io/warren/runtime/node/diskspace"
	"warren.io/warren/runtime/node/imagecopies"
	"warren.io/warren/runtime/node/imagedir"
	"warren.io/warren/runtime/node/leader"
	"warren.io/warren/runtime/node/metrics"
	"warren.io/warren/runtime/node/nodeaddr"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
)

// newNode returns a node of which nothing has started. It runs until ctx ends at most.
func newNode(ctx context.Context, cfg Config) *node {
	n := &node{Config: cfg, apiStore: store.NewDeferred("warren is starting"), metrics: metrics.New(), heartbeat: cluster.NewHeartbeat()}
	n.ctx, n.restart = context.WithCancelCause(ctx)
	n.parts.Log, n.id.DataDir, n.id.Locate = n.Log, n.DataDir, n.address.Locate
	n.env = membership.Env{Self: &n.id, Log: n.Log, Go: n.parts.Go, Restart: n.restart, SetHealth: n.parts.Health.Set, API: n.apiStore}
	n.address = network.Address{Env: n.env, ListenFlag: n.ListenFlag, AdvertiseFlag: n.AdvertiseFlag,
		Listen: n.Listen, Advertise: n.Advertise, Detected: n.AddressDetected}
	n.disk = diskspace.New(n.DataDir)
	n.machine = machine.Health{Disk: n.disk, Hosts: &n.hosts}
	n.leader = &leader.Leader{Log: n.Log, Metrics: n.metrics, GitDir: filepath.Join(n.DataDir, "git"), HostPaths: n.HostPaths,
		Offline: n.address.IsOffline, LinkLost: n.address.IsLinkLost, FindImage: n.hosts.FindImage}
	n.wireMembership()
	n.events = cluster.NewEvents(n.link, n.Log)
	n.worker = &cluster.Worker{Env: n.env, RunDir: n.RunDir, Link: n.link, Secrets: n.secrets, Heartbeat: n.heartbeat, Disk: n.disk, Hosts: &n.hosts}
	n.controlPlane = controlplane.New(controlplane.Config{Env: n.env, Version: Version, RunDir: n.RunDir, Networks: n.Networks,
		Link: n.link, Events: n.events, Service: n.service, Leader: n.leader, Hosts: &n.hosts, Metrics: n.metrics}, n.Backups)
	n.api = &api.API{Log: n.Log, Version: Version, RunDir: n.RunDir, MetricsListen: n.MetricsListen, Member: n.member, Secrets: n.secrets,
		Leader: n.leader, Hosts: &n.hosts, Socket: api.Handover{Log: n.Log, RunDir: n.RunDir, KeysDir: n.id.KeysDir()}}
	n.pool = &volume.Pool{Env: n.env, Size: n.VolumePool, Disk: n.disk, Hosts: &n.hosts, Events: n.events}
	n.leases = volume.Leases{Env: n.env, RunDir: n.RunDir, Link: n.link, Leader: n.leader}
	n.upgrades = &runner.Runner{RunDir: n.RunDir, Link: n.link, Hosts: &n.hosts, Disk: n.disk, Health: &n.parts.Health, Restart: n.restart}
	n.siteBackups = n.newSiteBackups()
	n.wireImages()

	// These were made first, since they are handed to the parts, but call the parts in turn.
	n.disk.Log, n.disk.Record, n.disk.Volumes, n.disk.CacheError = n.Log, n.events.RecordHost, n.machine.VolumeSizes, n.link.CacheError
	n.hosts.Store, n.hosts.Self, n.hosts.CheckManager = n.apiStore, func() string { return n.id.Name }, n.link.CheckManager
	n.hosts.Dial, n.hosts.CallsFrom = n.service.Conns.DialNode, n.service.Conns.Tunnels.CallsFrom
	n.leader.Membership, n.leader.Admit, n.leader.FailureLines = n.service, n.controlPlane.Admit, n.logFinder().FailureLines
	n.service.Autolock.OnChange = n.controlPlane.Audit.Append
	n.metrics.Registry.MustRegister(metrics.BackupAge(n.controlPlane.Backups.Current))

	n.parts.Health.Set("store", errors.New("is starting"))
	if n.ManifestsDir != "" {
		n.parts.Health.Set("manifests", errors.New("not read yet"))
	}
	if n.ImagesDir != "" {
		n.parts.Health.Set("images-dir", errors.New("not read yet"))
	}
	return n
}

// wireMembership connects the node with what it does as a member of a cluster.
func (n *node) wireMembership() {
	n.member = &membership.Member{
		Env: n.env, MoreManagers: n.Managers, StopLeftTasks: leftTasks(n.Config).StopSuperseded,
		Config: etcd.Config{OnCommit: n.metrics.Committed, ReleaseReserve: n.disk.MakeRoom, AllowOnLowSpace: controlplane.CreatesNothing,
			CloseTimeout: 2 * time.Second}, // it costs nothing, since no process opens the store twice
		StopTasks: func(ctx context.Context) {
			if h, err := n.hosts.Local(); err == nil {
				n.parts.LogFailure("tasks", h.StopAll(ctx))
			}
		},
	}
	n.secrets = membership.NewSecrets(n.member)
	n.service = membership.NewService(n.member, n.secrets)
	n.link = &cluster.Link{Self: &n.id, Member: n.member, Conns: n.service.Conns}
	n.member.Refuse, n.member.Redirect = n.link.Refuse, n.link.AskManager
	n.service.Conns.Nodes.Contracts = registry.AgentContracts()
	n.service.Heartbeats.IsLeader, n.service.Heartbeats.OnHeartbeat = n.leader.IsLeader, n.leader.RecordHeartbeat
	n.service.Heartbeats.Interval = n.heartbeat.Interval
	n.service.Autolock.CheckSupported = func(ctx context.Context, s store.Store, o meta.Object) error {
		return apistore.CheckReleases(ctx, s, n.id.Name, o)
	}
}

func leftTasks(cfg Config) machine.LeftTasks {
	return machine.LeftTasks{DataDir: cfg.DataDir, RunDir: cfg.RunDir, Containerd: cfg.Containerd, Log: cfg.Log}
}

// wireImages connects the ways in which images reach this node.
func (n *node) wireImages() {
	n.images = images.Exchange{Log: n.Log, Link: n.link, Hosts: &n.hosts}
	n.imageDir = imagedir.New(n.ImagesDir)
	n.imageDir.Log, n.imageDir.Record = n.Log, n.events.RecordHost
	n.imageDir.SetHealth = func(err error) { n.parts.Health.Set("images-dir", err) }
	n.copies.Log, n.copies.DiskFull, n.copies.OnEvent = n.Log.WithName("images"), n.disk.Full, n.events.Enqueue
	n.copies.Images, n.copies.Source = n.hosts.LocalImages, n.hosts.CopySource
	n.hosts.ImagePeers, n.hosts.ImageRecords = n.images.NewPeers(n.hostEvent), n.images.NewRecords()
	n.hosts.Repositories = &imagecopies.Repositories{Records: n.hosts.ImageRecords, Images: n.hosts.ImagesOf, Spare: n.disk.Spare,
		OnEvent: n.events.Enqueue, Release: n.images.Release,
		SetObjects: func(ctx context.Context, set *v1.Set) ([]meta.Object, error) {
			return n.controlPlane.Sets().KeptObjects(ctx, set)
		}}
}

// hostEvent takes what people should know about this machine.
func (n *node) hostEvent(e host.Event) {
	if e.Reason == host.ReasonImageDamaged {
		n.imageDir.Trigger() // an archive may have what is missing
	}
	n.events.Enqueue(e)
}

func (n *node) logFinder() finder.Finder {
	self := func() string { return n.id.Name }
	return finder.Finder{Store: n.apiStore, Nodes: &n.hosts, Self: self, IsWorker: n.id.IsWorker}
}

// newServer connects each call of the API with the part that answers it.
func (n *node) newServer(ownLog *nodelog.Log) *server.Server {
	debug := debuginfo.Reporter{Version: Version, DataDir: n.DataDir, RunDir: n.RunDir, Log: n.LogBuffer, Metrics: n.metrics.Handler(),
		Host: func() (debuginfo.Host, error) { return n.hosts.Local() }}
	why := explain.Explainer{Link: n.link, Leader: n.leader, Hosts: &n.hosts, Logs: n.logFinder(), Store: n.apiStore, Checks: n.parts.Checks}
	m := n.controlPlane
	c := server.Config{
		Store: apistore.Tasks{Store: n.apiStore, IsWorker: n.id.IsWorker}, Kinds: v1.Kinds, Log: n.Log.WithName("api"),
		Hosts: &n.hosts, Logs: n.logFinder(), Volumes: n.newVolumeData(),
		Health: n.parts.Checks, Info: n.api.Info, Stop: n.api.StopNode, Metrics: n.metrics.Handler(), Debug: debug.Report,
		Why:        why.Explain,
		Graph:      func() []string { return control.Graph(registry.Contracts()) },
		Membership: n.service.API(), Nodes: &n.service.Conns.Nodes,
		Bundles: m, Backup: m.SendBackup, Audit: m.ReadAudit, GitHook: m.GitHook,
		Peers: server.Peers{Match: etcd.IsPeerRequest, ConnContext: etcd.ConnContext, Handler: func() http.Handler {
			if s := n.member.Etcd.Load(); s != nil {
				return s.Handler()
			}
			return nil
		}},
	}
	c.BackupObjects = n.siteBackups.Objects()
	c.Restores = n.restoresOn
	if n.Operations != nil {
		o := &machine.Operations{Version: Version, RunDir: n.RunDir, RebootCommand: n.Operations.RebootCommand, Log: n.Log, OwnLog: ownLog,
			Store: n.apiStore, Link: n.link, Events: n.events, Service: n.service, Hosts: &n.hosts, Disk: n.disk, Audit: &m.Audit,
			Process: restarter{&n.parts, n}}
		c.NodeOperations = o.Router(n.Operations.Check)
	}
	if n.Pprof {
		c.Pprof = debuginfo.Pprof()
	}
	return server.New(c)
}

func (n *node) agentConfig(unknown *agent.UnknownTasks) agent.Config {
	options := n.Options
	if ip, err := netip.ParseAddr(nodeaddr.Host(n.address.AdvertiseFlag)); err == nil && ip.IsGlobalUnicast() { // who reaches the API there may reach the mesh
		options.Mesh.Endpoints = append(slices.Clip(options.Mesh.Endpoints), netip.AddrPortFrom(ip, uint16(options.Mesh.Port)))
	}
	options.Registry.Peers, options.Registry.Elsewhere = n.hosts.ImagePeers.Find, n.images.ResolveElsewhere
	data := n.newVolumeData()
	return agent.Config{
		Options: options, Version: Version, DataDir: n.DataDir, RunDir: n.RunDir, KeysDir: n.id.KeysDir(), APIPort: firewall.PublicPort(n.address.Listen),
		Controllers: registry.Agent{
			Cluster: n.id.Cluster,
			Node: agentnode.Controller{Node: n.id.Name, Role: n.id.Role(), Address: n.address.Advertise, SetHeartbeat: n.heartbeat.SetInterval,
				SetRole: func(role v1.Role) { n.worker.SetRole(n.ctx, role) }, Keys: n.secrets.Trust},
			Disconnected: n.link.Disconnected, Applied: n.heartbeat.SetApplied, Copies: &n.copies,
			BackupSeries: n.siteBackups, Upgrader: n.upgrades.Upgrader,
		},
		Store: n.link.Store, Log: n.Log, Metrics: n.metrics, Disk: n.disk, SetHealth: n.parts.Health.Set, OnEvent: n.hostEvent, NewEvent: n.events.New,
		OnOpen: func(h *containerd.Host, mesh host.Mesh) {
			n.imageDir.Host = images.RecordingHost{Host: h, Records: n.hosts.ImageRecords}
			backups := data.backups(h)
			backups.OnKept = h.VolumesChanged
			n.hosts.ImagePeers.OnStandby = h.ServeStandby
			n.hosts.Open(h, backups, mesh)
		},
		OnMesh: n.hosts.ImagePeers.Serve, FetchVolume: data.fetch, VolumeBackups: data.backups, Unknown: unknown,
		DialStandby: n.hosts.ImagePeers.DialStandby, ConfirmWriter: n.leases.ConfirmPrimary,
		FallbackVersion: n.upgrades.Upgrader.Fallback, Installed: process().Installed,
	}
}
