package machine

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/node/cluster"
	"warren.io/warren/runtime/node/machine/nodeops"
)

// Window returns what reboots this machine in its window.
func (o *Operations) Window(local *nodeops.Local) *nodeops.Window {
	request := nodeops.RebootRequestOfSystem("/", o.Log)
	if file := os.Getenv("WARREN_REBOOT_REQUIRED"); file != "" {
		request = nodeops.RebootRequestByFile(filepath.Clean(file))
	}
	return &nodeops.Window{Local: local, Request: request, Check: o.checkBoot, Plan: o.planInWindow, ConfirmTurn: o.confirmTurn}
}

func (o *Operations) checkBoot(ctx context.Context) (nodeops.Plan, error) {
	plan, startsLocked, err := o.planBoot(ctx)
	if startsLocked {
		plan.Risks = append(plan.Risks, nodeops.LockedRisk)
	}
	return plan, err
}

func (o *Operations) planInWindow(ctx context.Context) (nodeops.Plan, error) {
	return o.weighReboot(ctx, true)
}

// confirmTurn asks again until a worker's report has arrived, which its cache sends in the background.
func (o *Operations) confirmTurn(ctx context.Context) error {
	const timeout, pause = 30 * time.Second, 500 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ok := true; ok; ok = delay.Sleep(ctx, pause) {
		own, err := cluster.GetCurrent(ctx, o.Link.Managers(), o.Link.NodeKey())
		switch n, _ := own.(*v1.Node); {
		case err != nil:
		case v1.IsRebooting(n):
			return nil
		case !v1.HasRebootTurn(n):
			return errors.New("its turn has been withdrawn")
		}
	}
	return errors.New("the managers have not confirmed its turn")
}

// sharesTurns reports whether some node may take a turn to reboot, and this one can hear of it.
func (o *Operations) sharesTurns(ctx context.Context) bool {
	found, _ := nodeops.Within(ctx, lookTimeout, func(ctx context.Context) (meta.Object, error) {
		return o.Link.CacheOr(o.Store).Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	})
	c, _ := found.(*v1.Cluster)
	setsWindow := func(rule v1.NodeSettingsRule) bool { return rule.Set.RebootWindow != "" }
	return c != nil && slices.ContainsFunc(c.Spec.NodeSettings, setsWindow) && !o.Link.Disconnected()
}

// awaitRebootReport comes before the plan, which reads the other nodes. So of two that leave at once, one sees the other.
func (o *Operations) awaitRebootReport(ctx context.Context) {
	const pause = 100 * time.Millisecond
	if !o.sharesTurns(ctx) {
		return
	}
	_, _ = nodeops.Within(ctx, lookTimeout, func(ctx context.Context) (any, error) {
		for ok := true; ok; ok = delay.Sleep(ctx, pause) {
			own, err := cluster.GetCurrent(ctx, o.Link.Managers(), o.Link.NodeKey())
			if n, _ := own.(*v1.Node); err == nil && (v1.IsRebooting(n) || n.Status.Reboot.State == v1.RebootRequested) {
				break
			}
		}
		return nil, nil
	})
}

// currentNodesOr asks the managers, because the cache of a worker may lack what another node has just stored.
func (o *Operations) currentNodesOr(ctx context.Context, cached []*v1.Node) (nodes []*v1.Node) {
	all, err := nodeops.Within(ctx, lookTimeout, func(ctx context.Context) ([]meta.Object, error) {
		all, _, err := o.Link.Managers().List(ctx)
		return all, err
	})
	if err != nil {
		return cached
	}
	for _, object := range all {
		if n, ok := object.(*v1.Node); ok {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
