package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/apistore"
	"warren.io/warren/runtime/etcd"
	"warren.io/warren/runtime/host/containerd"
	"warren.io/warren/runtime/host/network"
	"warren.io/warren/runtime/internal/upgrade/guard"
	"warren.io/warren/runtime/membership"
	"warren.io/warren/runtime/node/nodeaddr"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/textfile"
)

// errRestart ends this process so that another one replaces it, errMoved the same if existing connections no longer reach this machine.
var (
	errRestart = membership.ErrRestart
	errMoved   = fmt.Errorf("%w", errRestart)
)

// Join makes this machine a node of a cluster.
func Join(ctx context.Context, cfg Config, manager, text string) error {
	if os.Getenv(guard.RestartedVariable) != "" {
		return nil // this process has taken the place of the one that joined
	}
	if os.Geteuid() != 0 {
		return errors.New("must be root to run containers\ntry: sudo warren join ...")
	}
	if _, _, err := net.SplitHostPort(manager); err != nil {
		return UsageError{fmt.Errorf("%q is not HOST:PORT", manager)}
	}
	token, err := pki.ParseToken(text)
	if err != nil {
		return fmt.Errorf("%w\ntry: warrenctl token create --role worker, on a manager", err)
	}
	address, _ := nodeaddr.Detect(cfg.Listen, cfg.Advertise, []string{manager}) // the manager says if it needs one
	j := membership.Joiner{DataDir: cfg.DataDir, Name: cfg.NodeName, Listen: cfg.Listen, Advertise: cfg.AdvertiseFlag, Address: address, Log: cfg.Log}
	if err := membership.CheckDisks(cfg.DataDir); err != nil {
		return err
	}
	if err := j.Join(ctx, manager, token); err != nil {
		return err
	}
	markDisks(cfg)
	return nil
}

// openMembership connects the node with what it does as a member of a cluster.
func (n *node) openMembership() {
	n.id.DataDir, n.id.Locate = n.DataDir, n.locate
	n.member = &membership.Member{
		Env: membership.Env{Self: &n.id, Log: n.Log, Go: n.Go, Restart: func(err error) { n.restart(err) }, SetHealth: n.health.set, API: n.apiStore},
		Config: etcd.Config{OnCommit: n.metrics.Committed, ReleaseReserve: n.disk.MakeRoom, AllowOnLowSpace: createsNothing,
			CloseTimeout: 2 * time.Second}, // it costs nothing, since no process opens the store twice
		MoreManagers: n.Managers, Refuse: n.refuse, StopTasks: n.stopTasks, StopLeftTasks: n.stopSupersededTasks,
	}
	n.secrets = membership.NewSecrets(n.member)
	n.service = membership.NewService(n.member, n.secrets)
	n.service.Conns.Nodes.Contracts = registry.AgentContracts()
	n.service.Heartbeats.IsLeader, n.service.Heartbeats.OnHeartbeat = n.leader.IsLeader, n.leader.RecordHeartbeat
	n.service.Heartbeats.Interval = func() time.Duration { return time.Duration(n.heartbeat.interval.Load()) }
	n.service.Autolock.CheckSupported = func(ctx context.Context, s store.Store, o meta.Object) error {
		return apistore.CheckReleases(ctx, s, n.id.Name, o)
	}
}

func (n *node) stopTasks(ctx context.Context) {
	if h, err := n.hosts.Local(); err == nil {
		n.logFailure("tasks", h.StopAll(ctx))
	}
}

// stopTasksHere stops the tasks of this machine before the host is open, since another machine is this node and runs them. It reports whether
// there were any.
func (n *node) stopTasksHere(ctx context.Context) (bool, error) {
	if left, _ := os.ReadDir(filepath.Join(n.RunDir, "tasks")); len(left) == 0 {
		return false, nil
	}
	lock, err := membership.LockDir(n.DataDir, 0o700)
	if err != nil {
		return true, err
	}
	defer lock.Close()
	n.Log.Info("another machine claims to be this manager and runs its tasks; stopping them here")
	return true, n.stopTasksOffline(ctx)
}

// stopSupersededTasks is like stopTasksHere, for a node that has locked its data directory.
func (n *node) stopSupersededTasks(ctx context.Context) (bool, error) {
	if left, _ := os.ReadDir(filepath.Join(n.RunDir, "tasks")); len(left) == 0 {
		return false, nil
	}
	n.Log.Info("the standbys of this node's volumes may have taken over; stopping its tasks")
	return true, n.stopTasksOffline(ctx)
}

func (n *node) stopTasksOffline(ctx context.Context) error {
	return withTasks(ctx, n.DataDir, n.RunDir, n.Containerd, func(h *containerd.Host, _ *network.Network) error {
		return errors.Join(h.StopAll(ctx), h.Close())
	})
}

// checkManager returns an error at a worker.
func (n *node) checkManager() error {
	if n.id.IsWorker() {
		return n.worker.askManager()
	}
	return nil
}

// refuse reports why this node cannot take part, and returns when it ends.
func (n *node) refuse(ctx context.Context, reason error) error {
	n.Log.Error(reason, "node is not admitted to the cluster; tasks keep running")
	n.health.set("store", reason)
	n.apiStore.SetReason(reason.Error())
	s := n.member.Etcd.Load()
	if s == nil { // it could not start
		<-ctx.Done()
		return ctx.Err()
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-s.Done():
		return n.member.Ended(ctx, s.Err())
	}
}

// notify wakes the reader of a channel of one.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// takeUnlockKey takes the unlock key from the process before or from --unlock-key-file.
func (n *node) takeUnlockKey() error {
	n.api.socket.takeUnlockKey()
	if n.UnlockKeyFile == "" {
		return nil
	}
	text, err := textfile.Read(n.UnlockKeyFile)
	if err == nil {
		err = pki.SetUnlockKey(n.id.KeysDir(), string(text))
	}
	if err != nil {
		return UsageError{fmt.Errorf("--unlock-key-file %s: %w", n.UnlockKeyFile, err)}
	}
	return nil
}
