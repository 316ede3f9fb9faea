package machine

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/internal/stall"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/hosts"
	"warren.io/warren/runtime/node/logs"
	"warren.io/warren/runtime/node/machine/nodeops"
	"warren.io/warren/runtime/node/part"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// lookTimeout limits a look at the store or at another part, which must not hold up the repair of a sick node.
const lookTimeout = 3 * time.Second

// Operations reads the log of this node, checks it, restarts it and reboots its machine for an administrator.
type Operations struct {
	Version, RunDir, RebootCommand string

	Log     logr.Logger
	OwnLog  *logs.NodeLog
	Store   store.Store // as people see it
	Link    *cluster.Link
	Events  *cluster.Events
	Service *membership.Service
	Hosts   *hosts.Hosts
	Disk    *reserve.Monitor
	Audit   *nodeops.AuditLog

	Checks func(context.Context) []rpc.Check
	// CheckNext returns the --unlock-key-file of the next process, and why that would not start as this node.
	CheckNext func(context.Context) (unlockKeyFile string, err error)
	Restart   func(context.Context) error
	AccessLog LogReader // may be nil
}

// LogReader answers a request for a log of this node.
type LogReader func(context.Context, *rpc.NodeLogRequest, func(*rpc.NodeLogResponse) error) error

// Router returns the operations of all nodes. runCheck runs warren check.
func (o *Operations) Router(runCheck func(context.Context) (*rpc.NodeCheckResponse, error)) *nodeops.Router {
	return &nodeops.Router{
		Store: o.Store, CheckManager: o.Link.CheckManager, Dial: o.operationsOf, Audit: o.audit,
		Local: &nodeops.Local{
			ProcessID: strings.ToLower(rand.Text()), BootID: logs.BootID(o.RunDir),
			Name:     func() string { return o.Link.Identity().Name },
			Describe: o.describeProcess, ReadLog: o.readLog, RunCheck: runCheck,
			PlanRestart: o.planRestart, PlanReboot: o.planReboot, Announce: o.announce, Locks: o.updateLocks,
			AdoptedLocks: o.adoptedLocks, RunDir: o.RunDir, AwaitReport: o.awaitRebootReport, IsStopping: o.isStopping,
		},
	}
}

func (o *Operations) readLog(ctx context.Context, r *rpc.NodeLogRequest, send func(*rpc.NodeLogResponse) error) error {
	if r.GetIngress() != "" && o.AccessLog != nil {
		return o.AccessLog(ctx, r, send)
	}
	return o.OwnLog.Read(ctx, r, send)
}

func (o *Operations) operationsOf(name string) (server.NodeOperations, error) {
	other, err := o.Link.Conns.DialNode(name)
	if err != nil {
		return nil, err
	}
	return other.NodeOperations(), nil
}

// updateLocks returns nil if no task has a lock, or none runs yet.
func (o *Operations) updateLocks() nodeops.UpdateLocks {
	if local, err := o.Hosts.Local(); err == nil && local.HasUpdateLocks() {
		return local
	}
	return nil
}

func (o *Operations) adoptedLocks() nodeops.UpdateLocks {
	if local, err := o.Hosts.Local(); err == nil && local.KnowsUpdateLocks() {
		return local
	}
	return nil
}

func (o *Operations) isStopping() bool {
	local, err := o.Hosts.Local()
	return err == nil && local.IsStopping()
}

// hasStarted reports whether the node can run containers, which it starts last.
func (o *Operations) hasStarted() bool {
	_, err := o.Hosts.Local()
	return err == nil
}

func (o *Operations) describeProcess(ctx context.Context) *rpc.NodeProcess {
	p := &rpc.NodeProcess{Version: o.Version, Started: o.hasStarted(), Locked: o.Service.Secrets.Locked()}
	checks, err := nodeops.Within(ctx, lookTimeout, func(ctx context.Context) ([]rpc.Check, error) {
		return o.Checks(ctx), nil
	})
	for _, c := range append(checks, part.Check("readiness", err)) {
		if !c.OK {
			p.Problems = append(p.Problems, strings.ToValidUTF8(c.Name+": "+c.Message, "?"))
		}
	}
	return p
}

func (o *Operations) audit(ctx context.Context, verb, name string) {
	s := o.Link.Member.Etcd.Load()
	if s == nil {
		return
	}
	// The entries of all managers are ordered by their revisions.
	revision, _ := nodeops.Within(ctx, lookTimeout, func(context.Context) (store.Revision, error) {
		return s.Health().Revision, nil
	})
	o.Audit.Append(why.UserChange{At: time.Now(), Author: store.Author(ctx), Revision: revision,
		Verb: verb, Key: meta.Key{Kind: v1.NodeKind.Name, Name: name}})
}

func (o *Operations) announce(ctx context.Context, e host.Event) {
	o.Log.Info(e.Message, "reason", e.Reason)
	if !o.hasStarted() || o.Link.Disconnected() {
		o.Events.Enqueue(e) // this process may live to deliver it
		return
	}
	_, _ = nodeops.Within(ctx, lookTimeout, func(ctx context.Context) (any, error) {
		o.Events.Deliver(ctx, e)
		return nil, nil
	})
}

func (o *Operations) planRestart(ctx context.Context) (nodeops.Plan, error) {
	facts := o.facts(ctx)
	if stall.IsStalled() {
		return nodeops.Plan{}, fmt.Errorf("a process cannot be replaced while it waits for a stalled disk\n"+
			"try: warrenctl node reboot %s", facts.Node)
	}
	if _, err := o.CheckNext(ctx); err != nil {
		return nodeops.Plan{}, err
	}
	return nodeops.Plan{Risks: facts.RestartRisks(), Begin: o.Restart}, nil
}

func (o *Operations) planReboot(ctx context.Context) (nodeops.Plan, error) {
	return o.weighReboot(ctx, false)
}

func (o *Operations) weighReboot(ctx context.Context, inWindow bool) (nodeops.Plan, error) {
	plan, startsLocked, err := o.planBoot(ctx)
	if err != nil {
		return plan, err
	}
	facts := o.facts(ctx)
	facts.StartsLocked, facts.InWindow = startsLocked, inWindow
	if !facts.IsManager && o.sharesTurns(ctx) {
		facts.Nodes = o.currentNodesOr(ctx, facts.Nodes)
	}
	if facts.IsManager {
		facts.Voters, _ = nodeops.Within(ctx, 5*lookTimeout, o.voters)
	}
	plan.Risks = append(plan.Risks, facts.RebootRisks()...)
	plan.Risks = append(plan.Risks, o.migrationRisks(ctx, facts.Node)...)
	return plan, nil
}

// planBoot plans a reboot as far as this machine decides it.
func (o *Operations) planBoot(ctx context.Context) (plan nodeops.Plan, startsLocked bool, err error) {
	if plan, err = nodeops.PlanReboot(ctx, "/", o.RebootCommand, systemd.OwnService); err != nil {
		return plan, false, err
	}
	keyFile, err := o.CheckNext(ctx)
	if err != nil { // only a risk: the file may be unreadable for a fault that the reboot is to cure
		plan.Risks = append(plan.Risks, err.Error())
	}
	if isInMemory(keyFile) {
		plan.Risks = append(plan.Risks, fmt.Sprintf("it does not start without %s, which is not on a disk", keyFile))
	}
	if !o.Link.IsWorker() && keyFile == "" {
		startsLocked, _ = nodeops.Within(ctx, lookTimeout, func(context.Context) (bool, error) {
			return pki.Autolock(o.Link.KeysDir()), nil
		})
	}
	return plan, startsLocked, nil
}

func isInMemory(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && s.Type == unix.TMPFS_MAGIC
}

func (o *Operations) facts(ctx context.Context) nodeops.Facts {
	f := nodeops.Facts{Node: o.Link.Identity().Name, IsManager: !o.Link.IsWorker(), Disk: o.Disk.Fault()}
	f.Disconnected = o.Link.Disconnected()
	nodes, _ := nodeops.Within(ctx, lookTimeout, func(ctx context.Context) ([]meta.Object, error) {
		return manifest.ListKinds(ctx, o.Link.CacheOr(o.Store), v1.NodeKind.Name)
	})
	for _, n := range nodes {
		f.Nodes = append(f.Nodes, n.(*v1.Node))
	}
	return f
}

// voters asks the other managers now: the store may not know yet that one is gone.
func (o *Operations) voters(ctx context.Context) (voters []nodeops.Voter, err error) {
	members, _, err := o.Service.Managers(ctx, false)
	for _, m := range members {
		if m.Voter {
			voters = append(voters, nodeops.Voter{Name: m.Name, Available: m.Reachable})
		}
	}
	var asking sync.WaitGroup
	for i, v := range voters {
		if v.Available && v.Name != o.Link.Identity().Name {
			asking.Go(func() { voters[i].Available = o.stays(ctx, v.Name) })
		}
	}
	asking.Wait()
	return voters, err
}

func (o *Operations) stays(ctx context.Context, manager string) bool {
	other, err := o.operationsOf(manager)
	if err != nil {
		return false
	}
	p, err := other.Process(ctx, &rpc.NodeProcessRequest{Node: manager})
	return err == nil && !p.GetLeaving()
}
