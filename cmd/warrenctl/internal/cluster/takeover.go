package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
)

func takeoverCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "takeover", Usage: "let the remaining manager continue alone, with the standbys of volumes",
		Description: "This is refused while the cluster has a working leader. It says what is lost, and asks.\n" +
			"Once confirmed, the takeover continues if you interrupt this command. See warrenctl help two-machines.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "yes", Usage: "accept the loss without being asked"},
			ctl.TimeoutFlag(ctl.InTotal),
		},
		Action: p.Connected(takeOver),
	}
}

// leaderTimeout is how long a manager may take to show that it still works.
const leaderTimeout = 3 * time.Second

func takeOver(p *ctl.Program, c *cli.Context, s *client.Store) error {
	plan, err := s.Membership.TakeOver(c.Context, "")
	if err != nil {
		return err
	}
	p.Note("%s would continue without %s", plan.GetNode(), strings.Join(plan.GetLost(), ", "))
	for _, line := range plan.GetConsequences() {
		p.Note("%s", ctl.Sanitize(line))
	}
	if !c.Bool("yes") && !p.Confirm(c.Context) {
		return ctl.WithHint(errors.New("not confirmed; nothing was changed"), "warrenctl cluster takeover --yes")
	}
	asking, stop := context.WithTimeout(c.Context, leaderTimeout)
	defer stop()
	if s.Membership.HasLeaderElsewhere(asking) || p.SiteHasLeader(asking) {
		return ctl.WithHint(fmt.Errorf("the cluster has a working leader that %s cannot reach; nothing was changed",
			plan.GetNode()), "repair the network between the managers, or switch the leader off")
	}
	if plan, err = s.Membership.TakeOver(c.Context, plan.GetNode()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	return followTakeover(ctx, p, s, plan)
}

func followTakeover(ctx context.Context, p *ctl.Program, s *client.Store, plan *rpc.TakeOverResponse) error {
	leads := func(m rpc.MemberStatus) bool { return m.Leader && m.Name == plan.GetNode() }
	err := pollTakeover(ctx, func() bool {
		all, _ := s.Membership.Managers(ctx, true)
		return slices.ContainsFunc(all, leads)
	})
	if err != nil {
		return err
	}
	p.Printf("node/%s has taken over\n", plan.GetNode())
	var failures []error
	for _, name := range plan.GetOperations() {
		var op *v1.VolumeOperation
		err := pollTakeover(ctx, func() bool {
			o, _ := s.Get(ctx, meta.Key{Kind: v1.VolumeOperationKind.Name, Name: name})
			op, _ = o.(*v1.VolumeOperation)
			return op != nil && op.Status.Phase.Terminal()
		})
		if err != nil {
			return err
		}
		if op.Status.Phase == v1.OperationFailed {
			failures = append(failures, fmt.Errorf("volume %s: %s", op.Spec.Volume, op.Status.Message))
			continue
		}
		p.Printf("volume/%s is on node %s\n", op.Spec.Volume, op.Spec.Node)
	}
	if len(failures) > 0 {
		return ctl.WithHint(errors.Join(failures...), "warrenctl volume promote VOLUME")
	}
	return nil
}

// pollTakeover asks until done. No watch would survive, since the manager replaces its process and its store.
func pollTakeover(ctx context.Context, done func() bool) error {
	const interval = 250 * time.Millisecond
	for !done() {
		if err := ctl.Sleep(ctx, interval); err != nil {
			return ctl.WithHint(fmt.Errorf("the takeover continues without this command: %w", err),
				"warrenctl get volumeoperations")
		}
	}
	return nil
}
