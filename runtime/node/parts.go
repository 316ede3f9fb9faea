package node

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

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
func (n *Node) managerParts() []part.Part {
	m := n.ControlPlane
	return slices.Concat([]part.Part{
		{Name: "original", Start: n.Service.LookForOriginal, Run: part.Infallible(n.Service.WatchOriginal), Checks: m.CheckOrigin},
		{Name: "listen", Start: n.API.Listen},
		m.AuditPart(),
		part.Loop("manager modes", n.Member.FollowModes),
		part.Loop("primary volumes", n.Member.FollowVolumes),
		part.Loop("member address", n.Member.AnnounceAddress),
		part.Loop("missing managers", n.Service.SearchManagers),
		part.Loop("moved managers", m.LocateMembers),
		{Name: "store disk", Checks: m.CheckStalled},
		part.Loop("address", n.address.Follow),
		part.Loop("carrier", n.address.FollowCarrier),
		{Name: "cluster", Start: m.Open},
		n.leases.Part(),
		part.Loop("nodes", func(ctx context.Context) { n.Service.FollowNodes(ctx, n.API.Server) }),
		part.Loop("authority", n.Secrets.Run),
	}, n.agentParts(m.UnknownTasks()), []part.Part{
		{Name: "leader", Run: n.Leader.Run},
		part.Loop("heartbeat", func(ctx context.Context) { n.heartbeat.Run(ctx, m.Beat) }),
		part.Loop("image copies", n.Images.Copies.Run),
		part.Loop("relay", n.Service.Heartbeats.Relay),
		part.Loop("certificate", n.Member.RenewCertificate),
		part.Loop("identity", func(ctx context.Context) { n.Member.RegisterKey(ctx, n.Link.Store) }),
		part.Loop("conditions", m.WriteConditions),
		part.Loop("store space", m.WatchStoreSpace),
	})
}

// workerParts returns the parts of a worker: the agent, over the store of the managers.
func (n *Node) workerParts() []part.Part {
	return slices.Concat(n.worker.Parts(), []part.Part{
		n.leases.Part(),
		part.Loop("address", n.address.Follow),
		part.Loop("heartbeat", n.worker.SendHeartbeats),
		part.Loop("reverse connections", func(ctx context.Context) { n.Link.Uplink.ServeTunnels(ctx, n.API.Serve) }),
		part.Loop("certificate", func(ctx context.Context) { n.Link.Uplink.KeepCertificate(ctx) }),
	}, n.agentParts(nil))
}

// agentParts run the tasks of this machine.
func (n *Node) agentParts(unknown *agent.UnknownTasks) []part.Part {
	a := &n.Agent
	n.Hosts.Recorder = a
	return slices.Concat(n.addonParts(func(a Addon) func() []part.Part { return a.EarlyParts }), []part.Part{
		{Name: "daemons", Stop: n.API.StopDaemons},
		{Name: "agent", Run: a.Run, Checks: a.Checks, Start: func(ctx context.Context) error {
			a.Config = n.agentConfig(unknown)
			if err := a.Start(ctx); err != nil {
				return err
			}
			n.Secrets.Trust.OnChange(a.Enqueue)
			n.API.Floating.Store(a.Floating)
			return nil
		}, Stop: func(ctx context.Context) error {
			n.Hosts.ImagePeers.Close()
			return a.Stop(ctx)
		}},
	}, n.addonParts(func(a Addon) func() []part.Part { return a.AgentParts }), []part.Part{
		{Name: "planned stop", Drain: part.Infallible(func(ctx context.Context) {
			if planned := errors.Is(context.Cause(n.ctx), context.Canceled); planned && !n.API.TasksStopped() {
				n.Link.AnnounceStop(ctx)
			}
		})},
		part.Loop("keys", n.Secrets.Trust.Follow),
		part.Loop("events", n.Events.Run),
		{Name: "images-dir", Run: n.Images.Dir.Run},
	})
}

// storePart is the data directory with the identity of the node, and the store of a manager.
func (n *Node) storePart() part.Part {
	var lock *os.File
	return part.Part{Name: "store", Checks: n.Link.CheckStore,
		Start: func(ctx context.Context) (err error) {
			lock, err = n.openData(ctx)
			return err
		},
		Drain: func(context.Context) error {
			if s := n.Member.Etcd.Load(); s == nil {
			} else if errors.Is(context.Cause(n.ctx), network.ErrMoved) {
				s.Leadership.SkipHandover()
			} else {
				s.Leadership.Resign() // while the others can still reach this one
			}
			return nil
		},
		Stop: func(context.Context) (err error) {
			if s := n.Member.Etcd.Load(); s != nil {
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
func (n *Node) openData(ctx context.Context) (lock *os.File, err error) {
	for failures := 1; ; failures++ {
		if lock, err = n.tryOpenData(ctx); err == nil || errors.Is(err, membership.ErrLocked) || errors.Is(err, membership.ErrRestart) || ctx.Err() != nil {
			return lock, err
		}
		if errors.Is(err, membership.ErrDuplicate) {
			if ran, wrong := n.LeftTasks.StopDuplicates(ctx); ran { // a process that has opened containerd once cannot open it again
				return nil, errors.Join(membership.ErrRestart, wrong)
			}
		}
		wait := delay.Backoff(failures, time.Second, 30*time.Second)
		n.Log.Error(err, "store cannot start, trying again; tasks keep running", "dir", n.DataDir, "wait", wait.String())
		n.Parts.Health.Set("store", err)
		n.Store.SetReason(err.Error())
		if !delay.Sleep(ctx, wait) {
			return nil, ctx.Err()
		}
		if errors.Is(err, etcd.ErrBroken) { // only another process can open it
			return nil, err
		}
	}
}

func (n *Node) tryOpenData(ctx context.Context) (*os.File, error) {
	if err := n.findData(ctx); err != nil {
		return nil, err
	}
	lock, err := membership.LockDir(n.DataDir, 0o700)
	if err != nil {
		return nil, err
	}
	machine.MarkDisks(n.DataDir, n.Log)
	if err = n.Self.Load(n.NodeName); err == nil {
		err = n.pool.Open(ctx)
	}
	if err == nil {
		n.address.Find()
		n.ControlPlane.CheckHardware()
	}
	switch {
	case err != nil:
	case n.Self.IsWorker():
		err = errors.Join(n.Self.Demote(), n.worker.AddManagers(n.Managers))
	default:
		if err = os.RemoveAll(n.worker.CacheDir()); err == nil { // outdated when this node is a worker again
			n.Link.Store, err = n.Member.Open(ctx)
		}
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// findData fails while opening the data directory would found a cluster by mistake, or is left to another program.
// It waits while managers run that are too old.
func (n *Node) findData(ctx context.Context) error {
	if err := membership.CheckDisks(n.DataDir); err != nil {
		return err
	}
	if err := n.Program.CheckData(); err != nil {
		return err
	}
	if err := migrations.CheckDirectory(n.DataDir); err != nil {
		return err
	}
	if n.Box != nil {
		if err := n.Box.Resume(ctx); err != nil {
			return err
		}
	}
	if err := n.Member.AwaitOldManagers(ctx); err != nil {
		return err
	}
	if n.Join != nil && membership.CheckNode(n.DataDir) != nil {
		return n.Join(ctx)
	}
	if n.Box != nil {
		return n.Box.Install(ctx)
	}
	return nil
}
