package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/systemd"
	"warren.io/warren/runtime/internal/machine/nodeops"
	"warren.io/warren/runtime/internal/machine/stall"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/pki"
)

const (
	// answerDelay lets the answer to a restart leave first. A client that misses it asks again.
	answerDelay = 200 * time.Millisecond
	// stuckTimeout is how long the parts have to stop. One that hangs may be the very reason for the restart.
	stuckTimeout = time.Minute
)

// requestedRestart is a restart that is announced to the leader like a planned stop.
type requestedRestart struct{}

func (requestedRestart) Error() string   { return "an administrator has asked for it" }
func (requestedRestart) Unwrap() []error { return []error{errRestart, context.Canceled} }

// restarter plans the restarts and reboots that administrators ask for.
type restarter struct {
	node    *node
	started Config // before the node has filled in its addresses
}

func (r restarter) planRestart(ctx context.Context) (nodeops.Plan, error) {
	facts := r.facts(ctx)
	if stall.IsStalled() {
		return nodeops.Plan{}, fmt.Errorf("a process cannot be replaced while it waits for a stalled disk\n"+
			"try: warrenctl node reboot %s", facts.Node)
	}
	if _, err := r.nextConfig(ctx); err != nil {
		return nodeops.Plan{}, err
	}
	return nodeops.Plan{Risks: facts.RestartRisks(), Begin: r.restart}, nil
}

func (r restarter) restart(context.Context) error {
	n := r.node
	time.AfterFunc(answerDelay, func() { n.restart(requestedRestart{}) })
	time.AfterFunc(stuckTimeout, func() {
		if errors.Is(context.Cause(n.ctx), errRestart) {
			n.logFailure("node", n.reexec(errors.New("its parts have not stopped in time")))
		}
	})
	return nil
}

func (r restarter) planReboot(ctx context.Context) (nodeops.Plan, error) {
	plan, err := nodeops.PlanReboot(ctx, r.started.Operations.RebootCommand, systemd.OwnService)
	if err != nil {
		return plan, err
	}
	next, err := r.nextConfig(ctx)
	if err != nil { // only a risk: the file may be unreadable for a fault that the reboot is to cure
		plan.Risks = append(plan.Risks, err.Error())
	}
	if isInMemory(next.UnlockKeyFile) {
		plan.Risks = append(plan.Risks, fmt.Sprintf("it does not start without %s, which is not on a disk", next.UnlockKeyFile))
	}
	facts := r.facts(ctx)
	if facts.IsManager {
		autolock, _ := nodeops.Within(ctx, lookTimeout, func(context.Context) (bool, error) {
			return pki.Autolock(r.node.id.KeysDir()), nil
		})
		facts.StartsLocked = autolock && next.UnlockKeyFile == ""
		facts.Voters, _ = nodeops.Within(ctx, 5*lookTimeout, r.voters)
	}
	plan.Risks = append(plan.Risks, facts.RebootRisks()...)
	return plan, nil
}

func isInMemory(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && s.Type == unix.TMPFS_MAGIC
}

func (r restarter) facts(ctx context.Context) nodeops.Facts {
	n := r.node
	f := nodeops.Facts{Node: n.id.Identity().Name, IsManager: !n.id.IsWorker(), Disk: n.disk.Fault()}
	f.Disconnected = n.disconnected()
	nodes, _ := nodeops.Within(ctx, lookTimeout, func(ctx context.Context) ([]meta.Object, error) {
		return manifest.ListKinds(ctx, n.apiStore, v1.NodeKind.Name)
	})
	for _, o := range nodes {
		f.Nodes = append(f.Nodes, o.(*v1.Node))
	}
	return f
}

// voters asks the other managers now: the store may not know yet that one is gone.
func (r restarter) voters(ctx context.Context) (voters []nodeops.Voter, err error) {
	members, _, err := r.node.service.Managers(ctx, false)
	for _, m := range members {
		if m.Voter {
			voters = append(voters, nodeops.Voter{Name: m.Name, Available: m.Reachable})
		}
	}
	var asking sync.WaitGroup
	for i, v := range voters {
		if v.Available && v.Name != r.node.id.Identity().Name {
			asking.Go(func() { voters[i].Available = r.stays(ctx, v.Name) })
		}
	}
	asking.Wait()
	return voters, err
}

func (r restarter) stays(ctx context.Context, manager string) bool {
	other, err := r.node.operationsOf(manager)
	if err != nil {
		return false
	}
	p, err := other.Process(ctx, &rpc.NodeProcessRequest{Node: manager})
	if err != nil {
		return errors.Is(err, rpc.ErrNotServed) // an older one cannot be asked to leave
	}
	return !p.GetLeaving()
}
