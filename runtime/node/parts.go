package node

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"warren.io/warren/runtime/addons/gitops"
	"warren.io/warren/runtime/addons/sites"
	"warren.io/warren/runtime/addons/sites/enrollment"
	"warren.io/warren/runtime/addons/upgrades"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/agent"
	"warren.io/warren/runtime/node/machine"
	"warren.io/warren/runtime/node/network"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/store/etcd"
	"warren.io/warren/runtime/store/migrations"
)

// managerParts returns the parts of a manager, which runs tasks, too.
func (n *node) managerParts() []part.Part {
	m := n.controlPlane
	site := sites.Site{Node: n.id.Name, Log: n.Log, Token: n.RelayToken, Etcd: n.member.Etcd.Load(), Store: n.apiStore,
		Secrets: n.secrets, Server: n.api.Server, Health: &n.parts.Health}
	relayLink := []part.Part{part.Loop("relay link", site.FollowRelay), {Name: "relay token", Run: site.ApplyToken}}
	backups := []part.Part{m.BackupPart()}
	if n.id.IsRehearsal() {
		relayLink, backups = nil, nil
	}
	parts := slices.Concat([]part.Part{
		{Name: "original", Start: n.service.LookForOriginal, Run: part.Infallible(n.service.WatchOriginal), Checks: m.CheckOrigin},
		{Name: "listen", Start: n.api.Listen},
		m.AuditPart(),
		part.Loop("manager modes", n.member.FollowModes),
		part.Loop("primary volumes", n.member.FollowVolumes),
		part.Loop("member address", n.member.AnnounceAddress),
		part.Loop("missing managers", n.service.SearchManagers),
		part.Loop("moved managers", m.LocateMembers),
		{Name: "store disk", Checks: m.CheckStalled},
		part.Loop("address", n.address.Follow),
		part.Loop("carrier", n.address.FollowCarrier),
		{Name: "cluster", Start: m.Open},
		n.leases.Part(),
		part.Loop("nodes", func(ctx context.Context) { n.service.FollowNodes(ctx, n.api.Server) }),
		part.Loop("authority", n.secrets.Run),
		part.Loop("unapplied files", func(ctx context.Context) { enrollment.FollowUnapplied(ctx, n.apiStore) }),
	}, relayLink, n.agentParts(m.UnknownTasks()), []part.Part{
		{Name: "leader", Run: n.leader.Run},
		part.Loop("heartbeat", func(ctx context.Context) { n.heartbeat.Run(ctx, m.Beat) }),
		part.Loop("image copies", n.images.Copies.Run),
		part.Loop("relay", n.service.Heartbeats.Relay),
		part.Loop("certificate", n.member.RenewCertificate),
		part.Loop("identity", func(ctx context.Context) { n.member.RegisterKey(ctx, n.link.Store) }),
		part.Loop("conditions", m.WriteConditions),
		part.Loop("store space", m.WatchStoreSpace),
	}, backups)
	if n.BundlesDir != "" {
		parts = append(parts, m.BundlesPart(n.BundlesDir))
	}
	manifests := gitops.Kiosk{Path: n.ManifestsDir, OnFailure: n.ManifestsOnFailure, HealthTimeout: n.ManifestsHealthTimeout,
		Decryption: n.ManifestsDecryption, FollowsImages: n.ImagesDir != ""}
	return append(parts, m.ManifestsParts(manifests, n.images.Dir)...)
}

// workerParts returns the parts of a worker: the agent, over the store of the managers.
func (n *node) workerParts() []part.Part {
	for flag, dir := range map[string]string{"--manifests": n.ManifestsDir, "--bundles": n.BundlesDir} {
		if dir != "" {
			n.Log.Info(flag+" is for managers; this node is a worker and ignores it", "dir", dir)
		}
	}
	if n.ManifestsDir != "" {
		n.parts.Health.Set("manifests", nil)
	}
	return slices.Concat(n.worker.Parts(), []part.Part{
		n.leases.Part(),
		part.Loop("address", n.address.Follow),
		part.Loop("heartbeat", n.worker.SendHeartbeats),
		part.Loop("reverse connections", func(ctx context.Context) { n.link.Uplink.ServeTunnels(ctx, n.api.Serve) }),
		part.Loop("certificate", func(ctx context.Context) { n.link.Uplink.KeepCertificate(ctx) }),
	}, n.agentParts(nil))
}

// agentParts run the tasks of this machine.
func (n *node) agentParts(unknown *agent.UnknownTasks) []part.Part {
	a := &agent.Agent{}
	n.hosts.Recorder = a
	return []part.Part{
		{Name: "daemons", Stop: n.api.StopDaemons},
		{Name: "agent", Run: a.Run, Checks: a.Checks, Start: func(ctx context.Context) error {
			a.Config, n.siteBackups.Decrypt = n.agentConfig(unknown), a.Decrypt
			if err := a.Start(ctx); err != nil {
				return err
			}
			n.secrets.Trust.OnChange(a.Enqueue)
			n.api.Floating.Store(a.Floating)
			return nil
		}, Stop: func(ctx context.Context) error {
			n.hosts.ImagePeers.Close()
			return a.Stop(ctx)
		}},
		n.upgrades.Part(a),
		{Name: "planned stop", Drain: part.Infallible(func(ctx context.Context) {
			if planned := errors.Is(context.Cause(n.ctx), context.Canceled); planned && !n.api.TasksStopped() {
				n.link.AnnounceStop(ctx)
			}
		})},
		part.Loop("recovery", n.restores.FinishRecovery),
		part.Loop("keys", n.secrets.Trust.Follow),
		part.Loop("events", n.events.Run),
		{Name: "enrollment", Run: func(ctx context.Context) error { return n.enrollment.Finish(ctx, n.id.Name, n.apiStore) }},
		{Name: "images-dir", Run: n.images.Dir.Run},
	}
}

// storePart is the data directory with the identity of the node, and the store of a manager.
func (n *node) storePart() part.Part {
	var lock *os.File
	return part.Part{Name: "store", Checks: n.link.CheckStore,
		Start: func(ctx context.Context) (err error) {
			lock, err = n.openData(ctx)
			return err
		},
		Drain: func(context.Context) error {
			if s := n.member.Etcd.Load(); s == nil {
			} else if errors.Is(context.Cause(n.ctx), network.ErrMoved) {
				s.Leadership.SkipHandover()
			} else {
				s.Leadership.Resign() // while the others can still reach this one
			}
			return nil
		},
		Stop: func(context.Context) (err error) {
			if s := n.member.Etcd.Load(); s != nil {
				err = s.Close()
			}
			if lock != nil {
				err = errors.Join(err, lock.Close())
			}
			return err
		}}
}

// openData opens the data directory and the store in it. A problem that somebody can solve, such as a full or read-only disk, is reported
// and waited for: nobody has to restart this node then.
func (n *node) openData(ctx context.Context) (lock *os.File, err error) {
	for failures := 1; ; failures++ {
		if lock, err = n.tryOpenData(ctx); err == nil || errors.Is(err, membership.ErrLocked) || errors.Is(err, membership.ErrRestart) || ctx.Err() != nil {
			return lock, err
		}
		if errors.Is(err, membership.ErrDuplicate) {
			if ran, wrong := n.leftTasks.StopDuplicates(ctx); ran { // a process that has opened containerd once cannot open it again
				return nil, errors.Join(membership.ErrRestart, wrong)
			}
		}
		wait := delay.Backoff(failures, time.Second, 30*time.Second)
		n.Log.Error(err, "store cannot start, trying again; tasks keep running", "dir", n.DataDir, "wait", wait.String())
		n.parts.Health.Set("store", err)
		n.apiStore.SetReason(err.Error())
		if !delay.Sleep(ctx, wait) {
			return nil, ctx.Err()
		}
		if errors.Is(err, etcd.ErrBroken) { // only another process can open it
			return nil, err
		}
	}
}

func (n *node) tryOpenData(ctx context.Context) (*os.File, error) {
	if err := n.findData(ctx); err != nil {
		return nil, err
	}
	lock, err := membership.LockDir(n.DataDir, 0o700)
	if err != nil {
		return nil, err
	}
	machine.MarkDisks(n.DataDir, n.Log)
	if err = n.id.Load(n.NodeName); err == nil {
		err = n.pool.Open(ctx)
	}
	if err == nil {
		n.address.Find()
		n.controlPlane.CheckHardware()
	}
	switch {
	case err != nil:
	case n.id.IsWorker():
		err = errors.Join(n.id.Demote(), n.worker.AddManagers(n.Managers))
	default:
		if err = os.RemoveAll(n.worker.CacheDir()); err == nil { // outdated when this node is a worker again
			n.link.Store, err = n.member.Open(ctx)
		}
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// findData fails while opening the data directory would found a cluster by mistake, or is left to another program.
// It waits while managers run that are too old.
func (n *node) findData(ctx context.Context) error {
	if err := membership.CheckDisks(n.DataDir); err != nil {
		return err
	}
	if n.upgrades.Upgrader.MissedState() {
		return upgrades.ProgramChange{}
	}
	if err := migrations.CheckDirectory(n.DataDir); err != nil {
		return err
	}
	if err := n.retiree.Resume(ctx); err != nil {
		return err
	}
	if err := n.member.AwaitOldManagers(ctx); err != nil {
		return err
	}
	if n.Join != nil && membership.CheckNode(n.DataDir) != nil {
		return n.Join(ctx)
	}
	return n.enrollment.Install(ctx)
}
