package node

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	agentnode "warren.io/warren/controllers/agent/node"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/addons/backups"
	"warren.io/warren/runtime/addons/backups/sitebackups"
	"warren.io/warren/runtime/addons/sites/enrollment"
	"warren.io/warren/runtime/addons/upgrades"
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
	"warren.io/warren/runtime/node/api/explain"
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

// newNode returns a node of which nothing has started. It runs until ctx ends at most.
func newNode(ctx context.Context, cfg Config) *node {
	n := &node{Config: cfg, apiStore: store.NewDeferred("warren is starting"), metrics: metrics.New(), heartbeat: cluster.NewHeartbeat()}
	n.ctx, n.restart = context.WithCancelCause(ctx)
	n.parts.Log, n.id.DataDir, n.id.Locate = n.Log, n.DataDir, n.address.Locate
	n.env = membership.Env{Self: &n.id, Log: n.Log, Go: n.parts.Go, Restart: n.restart, SetHealth: n.parts.Health.Set, API: n.apiStore}
	n.address = network.Address{Env: n.env, ListenFlag: n.ListenFlag, AdvertiseFlag: n.AdvertiseFlag,
		Listen: n.Listen, Advertise: n.Advertise, Detected: n.AddressDetected}
	n.disk = reserve.NewMonitor(n.DataDir)
	n.disk.Reserve.Freeze = containers.Freezer(n.DataDir, n.Log)
	n.machine = machine.Health{Disk: n.disk, Hosts: &n.hosts}
	n.leader = &leader.Leader{Log: n.Log, Metrics: n.metrics, GitDir: filepath.Join(n.DataDir, "git"), HostPaths: n.HostPaths,
		Offline: n.address.IsOffline, LinkLost: n.address.IsLinkLost, FindImage: n.hosts.FindImage}
	n.wireMembership()
	n.settings = &settings.Keeper{DataDir: n.DataDir, Local: n.OwnSettings, Locked: n.LockedSettings, Log: n.Log.WithName("settings")}
	n.link.ConnectSettings(n.settings, &n.secrets.Keyring)
	n.events = cluster.NewEvents(n.link, n.Log)
	n.address.OnEvent = n.events.Enqueue
	n.worker = &cluster.Worker{Env: n.env, RunDir: n.RunDir, Link: n.link, Secrets: n.secrets, Heartbeat: n.heartbeat, Disk: n.disk, Hosts: &n.hosts}
	n.controlPlane = &controlplane.ControlPlane{Env: n.env, Version: Version, RunDir: n.RunDir, Networks: n.Networks,
		Link: n.link, Events: n.events, Service: n.service, Leader: n.leader, Hosts: &n.hosts, Metrics: n.metrics}
	n.controlPlane.Connect(n.Backups)
	n.api = &api.API{Log: n.Log, Version: Version, RunDir: n.RunDir, MetricsListen: n.MetricsListen, Member: n.member, Secrets: n.secrets,
		Leader: n.leader, Hosts: &n.hosts, Socket: api.Handover{Log: n.Log, RunDir: n.RunDir, KeysDir: n.id.KeysDir()}}
	n.pool = &volumes.Pool{Env: n.env, Size: n.VolumePool, Disk: n.disk, Hosts: &n.hosts, Events: n.events}
	n.leases = volumes.Leases{Env: n.env, RunDir: n.RunDir, Link: n.link, Leader: n.leader}
	n.upgrades = &upgrades.Runner{RunDir: n.RunDir, Link: n.link, Hosts: &n.hosts, Disk: n.disk, Health: &n.parts.Health, Restart: n.restart}
	n.volumes = volumes.Data{Version: Version, HostPaths: n.HostPaths, Link: n.link, Hosts: &n.hosts, Store: n.apiStore, API: n.api}
	n.siteBackups = &sitebackups.Node{
		Version: Version, DataDir: n.DataDir, HostPaths: n.HostPaths, Log: n.Log.WithName("backups"),
		Name:      func() string { return n.id.Identity().Name },
		Cluster:   func() string { return n.id.Identity().Cluster },
		Machine:   func() (sitebackups.Machine, error) { return n.hosts.Local() },
		Dial:      n.link.DialBackupObjects,
		OnBackup:  n.metrics.CountBackups(),
		Store:     func() (store.Store, error) { return n.service.Store, n.link.CheckManager() },
		State:     n.controlPlane.Backup,
		IsManager: n.service.IsManager,
		Recovered: make(chan struct{}),
	}
	n.siteBackups.BeforeState, n.siteBackups.Succession = n.controlPlane.RecordExposure, n.member
	paths := &n.settings.HostPaths
	n.leader.AllowedPaths, n.volumes.AllowedPaths, n.siteBackups.AllowedPaths = paths, paths, paths
	n.restores = backups.Restores{Log: n.Log, Link: n.link, Hosts: &n.hosts, Events: n.events, Volumes: n.volumes, Targets: n.siteBackups}
	n.images = &images.Exchange{Log: n.Log, Link: n.link, Events: n.events, Hosts: &n.hosts, Dir: images.NewDirImporter(n.ImagesDir)}
	n.images.Connect(n.disk, n.controlPlane.Sets)
	n.enrollment = &enrollment.Box{
		Token: n.EnrollmentToken, DataDir: n.DataDir, RunDir: n.RunDir, Version: Version, VolumePool: n.VolumePool,
		Log: n.Log.WithName("enrollment"), Join: n.joinApproved,
		SetStatus: func(err error) {
			n.parts.Health.Set("store", err)
			n.apiStore.SetReason(err.Error())
		},
	}
	n.retiree = &enrollment.Retiree{
		Box: n.enrollment, Wipe: n.leftTasks.Wipe, Installed: process().Installed,
		NamesItsSite: n.RelayToken != "" || n.NodeName != "" || n.Join != nil,
	}
	n.logs = logs.Finder{Store: n.apiStore, Nodes: &n.hosts, Self: func() string { return n.id.Name }, IsWorker: n.id.IsWorker}

	// These were made first, since they are handed to the parts, but call the parts in turn.
	n.disk.Log, n.disk.Record, n.disk.Volumes, n.disk.CacheError = n.Log, n.events.RecordHost, n.machine.VolumeSizes, n.link.CacheError
	n.hosts.Store, n.hosts.Self, n.hosts.CheckManager = n.apiStore, n.logs.Self, n.link.CheckManager
	n.hosts.Dial, n.hosts.CallsFrom = n.service.Conns.DialNode, n.service.Conns.Tunnels.CallsFrom
	n.leader.Membership, n.leader.Admit, n.leader.FailureLines = n.service, n.controlPlane.Admit, n.logs.FailureLines
	n.service.Autolock.OnChange = n.controlPlane.RecordChange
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
	n.leftTasks = machine.LeftTasks{DataDir: n.DataDir, RunDir: n.RunDir, Containerd: n.Containerd, Log: n.Log}
	n.member = &membership.Member{
		Env: n.env, MoreManagers: n.Managers, StopLeftTasks: n.leftTasks.StopSuperseded, StopEverything: n.leftTasks.StopReplaced,
		Config: etcd.Config{OnCommit: n.metrics.Committed, ReleaseReserve: n.disk.MakeRoom, AllowOnLowSpace: controlplane.CreatesNothing,
			Reserve: n.disk.Reserve, CloseTimeout: 2 * time.Second}, // it costs nothing, since no process opens the store twice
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
}

// newServer connects each call of the API with the part that answers it.
func (n *node) newServer(ownLog *logs.NodeLog) *server.Server {
	debug := logs.DebugReporter{Version: Version, DataDir: n.DataDir, RunDir: n.RunDir, Log: n.LogBuffer, Metrics: n.metrics.Handler(),
		Host: func() (logs.DebugHost, error) { return n.hosts.Local() }}
	answers := cluster.OwnTasks{Store: n.apiStore, IsWorker: n.id.IsWorker, Host: func() (host.Tasks, error) { return n.hosts.Local() }}
	watched := cluster.LiveWatches{Store: answers, AwaitCutOff: n.link.AwaitCutOff}
	why := explain.Explainer{Link: n.link, Leader: n.leader, Hosts: &n.hosts, Logs: n.logs, Store: answers, Checks: n.parts.Checks}
	why.ImportsRecovered = n.restores.ImportsRecovered
	m := n.controlPlane
	c := server.Config{
		Store: admission.Tasks{Store: watched, IsWorker: n.id.IsWorker}, Kinds: v1.Kinds, Log: n.Log.WithName("api"),
		Hosts: &n.hosts, Logs: n.logs, Volumes: n.volumes, CheckManager: func() error { return n.link.CheckManager() },
		Health: n.parts.Checks, Info: n.api.Info, Stop: n.api.StopNode, Metrics: n.metrics.Handler(), Debug: debug.Report, Why: why.Explain,
		Graph:      func() []string { return control.Graph(registry.Contracts()) },
		Membership: n.service.API(), Nodes: &n.service.Conns.Nodes, SuccessorEpoch: n.id.SuccessorEpoch, Claim: n.id.Claim,
		Bundles: m, Backup: m.SendBackup, Audit: m.ReadAudit, RecordCall: m.RecordCall, GitHook: m.GitHook,
		BackupObjects: n.siteBackups.Objects(), Restores: n.restores.On, Scrapers: n.scraperOf,
		Peers: server.Peers{Match: etcd.IsPeerRequest, ConnContext: etcd.ConnContext, Handler: func() http.Handler {
			if s := n.member.Etcd.Load(); s != nil {
				return s.Handler()
			}
			return nil
		}},
	}
	if n.Operations != nil {
		o := &machine.Operations{Version: Version, RunDir: n.RunDir, RebootCommand: n.Operations.RebootCommand, Log: n.Log, OwnLog: ownLog,
			Store: n.apiStore, Link: n.link, Events: n.events, Service: n.service, Hosts: &n.hosts, Disk: n.disk, Audit: &m.Audit,
			Checks: n.parts.Checks, CheckNext: n.checkNext, Restart: n.restartOnRequest}
		router := o.Router(n.Operations.Check)
		router.Local.ResumeReboot(n.ctx)
		c.Retirement = o.Retirement(router, n.retiree, n.upgrades.Upgrader.Fallback)
		c.NodeOperations, n.api.Reboots = router, o.Window(router.Local)
	}
	if n.Pprof {
		c.Pprof = logs.Pprof()
	}
	return server.New(c)
}

func (n *node) scraperOf(name string) (other server.Scraper, isLocal bool, err error) {
	if name == "" || name == n.id.Identity().Name {
		return nil, true, nil
	}
	if err := n.link.CheckManager(); err != nil {
		return nil, false, err
	}
	other, err = n.service.Conns.DialNode(name)
	return other, false, err
}

func (n *node) agentConfig(unknown *agent.UnknownTasks) agent.Config {
	options := n.Options
	if ip, err := netip.ParseAddr(netif.HostOfNodeAddress(n.address.AdvertiseFlag)); err == nil && ip.IsGlobalUnicast() { // who reaches the API there may reach the mesh
		options.Mesh.Endpoints = append(slices.Clip(options.Mesh.Endpoints), netip.AddrPortFrom(ip, uint16(options.Mesh.Port)))
	}
	options.Mesh.Preferred = n.address.Preferred()
	options.Registry.Peers, options.Registry.Elsewhere = n.hosts.ImagePeers.Find, n.images.ResolveElsewhere
	config := agent.Config{
		Options: options, Version: Version, DataDir: n.DataDir, RunDir: n.RunDir, KeysDir: n.id.KeysDir(), APIPort: firewall.PublicPort(n.address.Listen),
		PoolOff: n.VolumePool == pool.Off, EvictionOff: n.EvictionOff, Settings: n.settings, AllowedPaths: &n.settings.HostPaths,
		Controllers: registry.Agent{
			Cluster: n.id.Cluster,
			Node: agentnode.Controller{Node: n.id.Name, Role: n.id.Role(), Address: n.address.Advertise, SetHeartbeat: n.heartbeat.SetInterval,
				SetRole: func(role v1.Role) { n.worker.SetRole(n.ctx, role) }, Keys: n.secrets.Trust},
			Disconnected: n.link.Disconnected, Applied: n.heartbeat.SetApplied, Copies: &n.images.Copies,
			BackupSeries: n.siteBackups, Upgrader: n.upgrades.Upgrader,
		},
		Store: n.link.Store, Log: n.Log, Metrics: n.metrics, Disk: n.disk, SetHealth: n.parts.Health.Set, OnEvent: n.images.HostEvent, NewEvent: n.events.New,
		OnOpen: func(h *containers.Host, mesh host.Mesh) {
			n.images.Dir.Host = images.RecordingHost{Host: h, Records: n.hosts.ImageRecords}
			backups := n.volumes.Backups(h)
			backups.OnKept = h.VolumesChanged
			n.hosts.ImagePeers.OnStandby = h.ServeStandby
			n.hosts.Open(h, backups, mesh)
		},
		OnMesh: n.hosts.ImagePeers.Serve, FetchVolume: n.volumes.Fetch, VolumeBackups: n.volumes.Backups, Unknown: unknown,
		DialStandby: n.hosts.ImagePeers.DialStandby, ConfirmWriter: n.leases.ConfirmPrimary,
		FallbackVersion: n.upgrades.Upgrader.Fallback, Installed: process().Installed,
		RollbackImages: n.hosts.Repositories.Needed, ServeAPI: n.api.ForTasks(n.link), ServeUsers: n.api.ServeUsers,
		ServeDocker: n.api.ForDockerSockets(n.link),
	}
	config.Successor, config.Rehearsal = n.id.SuccessorEpoch() > 0, n.id.IsRehearsal()
	if n.id.IsWorker() {
		config.OnStranger = n.link.Uplink.NoteStranger
	}
	if w := n.api.Reboots; w != nil {
		config.Controllers.Rebooter, config.StartRebooter = w, w.Start
	}
	return config
}
