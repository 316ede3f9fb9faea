package node

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/ingress"
	"warren.io/warren/runtime/internal/machine/nodeops"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/why"
)

// NoReboot is the RebootCommand that forbids reboots through the API.
const NoReboot = nodeops.NoReboot

// Operations is what a node needs to check, restart and reboot itself on request.
type Operations struct {
	// RebootCommand is a program with its arguments. Without one, only a service of systemd can reboot its machine.
	RebootCommand string
	// Check runs warren check.
	Check func(context.Context) (*rpc.NodeCheckResponse, error)
	// ReadConfig returns what the node would be started with now.
	ReadConfig func() (Config, error)
}

// lookTimeout limits a look at the store or at another part, which must not hold up the repair of a sick node.
const lookTimeout = 3 * time.Second

// newOperations is called before any part starts.
func (n *node) newOperations() server.NodeOperations {
	n.api.ownLog = keepLog(n.Config)
	if n.Operations == nil {
		return nil
	}
	r := restarter{node: n, started: n.Config}
	return &nodeops.Router{
		Store: n.apiStore, CheckManager: n.checkManager, Dial: n.operationsOf, Audit: n.auditOperation,
		Local: &nodeops.Local{
			ProcessID: strings.ToLower(rand.Text()), BootID: bootID(n.RunDir),
			Name:     func() string { return n.id.Identity().Name },
			Describe: n.describeProcess, ReadLog: n.readLog, RunCheck: n.Operations.Check,
			PlanRestart: r.planRestart, PlanReboot: r.planReboot, Announce: n.announceOperation,
		},
	}
}

func (n *node) readLog(ctx context.Context, r *rpc.NodeLogRequest, send func(*rpc.NodeLogResponse) error) error {
	if r.GetIngress() != "" {
		return ingress.ReadAccessLog(ctx, n.RunDir, r, send)
	}
	return n.api.ownLog.Read(ctx, r, send)
}

func (n *node) operationsOf(name string) (server.NodeOperations, error) {
	other, err := n.service.Conns.DialNode(name)
	if err != nil {
		return nil, err
	}
	return other.NodeOperations(), nil
}

// hasStarted reports whether the node can run containers, which it starts last.
func (n *node) hasStarted() bool {
	_, err := n.hosts.Local()
	return err == nil
}

func (n *node) describeProcess(ctx context.Context) *rpc.NodeProcess {
	p := &rpc.NodeProcess{Version: Version, Started: n.hasStarted(), Locked: n.secrets.Locked()}
	checks, err := nodeops.Within(ctx, lookTimeout, func(ctx context.Context) ([]server.Check, error) {
		return n.checkParts(ctx), nil
	})
	for _, c := range append(checks, check("readiness", err)) {
		if !c.OK {
			p.Problems = append(p.Problems, strings.ToValidUTF8(c.Name+": "+c.Message, "?"))
		}
	}
	return p
}

func (n *node) auditOperation(ctx context.Context, verb, name string) {
	s := n.member.Etcd.Load()
	if s == nil {
		return
	}
	// The entries of all managers are ordered by their revisions.
	revision, _ := nodeops.Within(ctx, lookTimeout, func(context.Context) (store.Revision, error) {
		return s.Health().Revision, nil
	})
	n.controlPlane.audit.Append(why.UserChange{At: time.Now(), Author: store.Author(ctx), Revision: revision,
		Verb: verb, Key: meta.Key{Kind: v1.NodeKind.Name, Name: name}})
}

func (n *node) announceOperation(ctx context.Context, e host.Event) {
	n.Log.Info(e.Message, "reason", e.Reason)
	if !n.hasStarted() || n.disconnected() {
		return
	}
	recorder := n.events
	if n.id.IsWorker() {
		recorder.store = n.worker.uplink.Store() // the cache keeps events only in memory
	}
	_, _ = nodeops.Within(ctx, lookTimeout, func(ctx context.Context) (any, error) {
		recorder.recordHost(ctx, e)
		return nil, nil
	})
}
