package sites

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// planHere makes the plan of a replacement on this machine, which need not reach the target.
func (o *office) planHere(ctx context.Context, a fleet.Approval) (*restore.RecoveryPlan, error) {
	if !strings.Contains(a.Restore.From, "://") {
		return nil, &restore.UnreadError{Err: errors.New("the backups are in a directory of the box")}
	}
	return fleet.PlanReplacement(ctx, a, o.login.Fingerprint)
}

// isLeftToBox reports whether an error of planHere is about this machine, and not about the backups or the arguments.
func isLeftToBox(err error) bool {
	_, ok := errors.AsType[*restore.UnreadError](err)
	return ok
}

// checkPlan shows the plan, and stops before the approval if there is none, or it would give up data. Backups that this
// machine cannot read are left to the box.
func (o *office) checkPlan(ctx context.Context, a fleet.Approval) error {
	plan, err := o.planHere(ctx, a)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && !isLeftToBox(err):
		return err
	case err != nil:
		o.Note("the box will make the plan, since this machine cannot: %v", err)
		return nil
	}
	plan.Print(o.Err, o.Err, o.Now())
	return plan.Check()
}

// dryRunReplacement shows the plan, and fails where the replacement would stop.
func (o *office) dryRunReplacement(c *cli.Context, site relay.Site, box relay.Box, a fleet.Approval) error {
	if box.State != relay.BoxWaiting && box.State != relay.BoxFailed {
		return fmt.Errorf("box %s is approved for site %s already", box.Code, box.Site)
	}
	if _, err := o.needsApproval(box, a); err != nil {
		return err
	}
	if err := o.readRestoreFlags(c, &a); err != nil {
		return err
	}
	plan, err := o.planHere(c.Context, a)
	switch {
	case err == nil:
		plan.Print(o.Out, o.Err, o.Now())
		err = plan.Check()
	case c.Err() != nil, !isLeftToBox(err):
	case box.State == relay.BoxFailed:
		err = ctl.WithHint(err, "warrenctl site cancel %s, after which the box can make the plan", box.Code)
	default:
		o.Note("the box will make the plan, since this machine cannot: %v", err)
		err = o.planOnBox(c, box, a)
	}
	if err := errors.Join(err, checkDead(c, site)); err != nil {
		return err
	}
	o.Printf("site/%s can be replaced by box %s (dry run)\n", a.Site, box.Code)
	return nil
}

// planOnBox asks a box for its plan, and lets it wait again. The request travels as an approval, but claims nothing.
func (o *office) planOnBox(c *cli.Context, box relay.Box, a fleet.Approval) (err error) {
	if !box.Connected {
		return fmt.Errorf("box %s is not connected to the relay", box.Code)
	}
	a.Action, a.Restore.DryRun = relay.JoinSite, true
	a.ID, a.By = max(o.Now().UnixMilli(), box.Approval+1), o.login.User
	request := relay.ApproveRequest{Site: a.Site, Action: a.Action}
	request.ID = a.ID
	if request.Sealed, err = o.login.Secret.Seal(a, box); err != nil {
		return err
	}
	if err := o.relay.Approve(c.Context, box.Code, request); err != nil {
		return err
	}
	err = o.awaitPlan(c, box.Code)
	if failure := o.relay.CancelApproval(context.WithoutCancel(c.Context), box.Code); failure != nil {
		o.Note("warning: the box does not wait yet: %v; the next site replace mends that, or site cancel", failure)
	}
	return err
}

// awaitPlan prints the plan of a box's dry run, and returns its result.
func (o *office) awaitPlan(c *cli.Context, code string) error {
	timeout := ctl.TimeoutOf(c)
	ctx, _, cancel := timeout.Context(c.Context)
	defer cancel()
	for version := ""; ; {
		box, err := o.relay.AwaitBox(ctx, code, version)
		progress := o.login.Secret.ProgressKey(code).Open(box.Progress)
		version = box.Version
		switch {
		case c.Err() != nil:
			return c.Err()
		case ctx.Err() != nil:
			return &ctl.ExitError{Err: fmt.Errorf("box %s has made no plan %s", code, timeout), Code: ctl.CodeTimeout}
		case relay.ReasonOf(err) == relay.Unreachable:
			_ = ctl.Sleep(ctx, resource.RetryInterval) // the next call notices the end
		case err != nil:
			return err
		case box.State == relay.BoxWaiting:
			return fmt.Errorf("a colleague has canceled the dry run on box %s", code)
		case progress.DryRunEnded():
			o.printPlanOfBox(progress.Log)
			if progress.Error != "" {
				return fmt.Errorf("box %s: %s", code, progress.Error)
			}
			return nil
		}
	}
}

func (o *office) printPlanOfBox(log []string) {
	for _, line := range log {
		if strings.HasPrefix(line, "warning:") {
			o.Note("%s", line)
		} else {
			o.Printf("%s\n", ctl.EscapeAll(line))
		}
	}
}

// findSuccessor returns a box, and first takes back the dry run that a killed command has left on it.
func (o *office) findSuccessor(ctx context.Context, name string) (relay.Box, error) {
	box, err := o.findBox(ctx, name)
	if err != nil || !o.login.Secret.ProgressKey(box.Code).Open(box.Progress).DryRunEnded() {
		return box, err
	}
	if err := o.relay.CancelApproval(ctx, box.Code); err != nil {
		return box, err
	}
	return o.findBox(ctx, name)
}
