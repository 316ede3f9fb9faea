package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

func volumePromoteCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "promote", Usage: "let the standby of a volume take over, with its tasks", ArgsUsage: "VOLUME",
		Description: "If the volume's node is Ready and has the data, the nodes change places and nothing is lost.\n" +
			"Otherwise this command says what is lost, and asks. Volumes that are mounted with this one come along.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "yes", Usage: "accept the loss of what was written since the last copy"},
			ctl.TimeoutFlag(ctl.SinceProgress),
		},
		Action: p.Action(promoteVolume),
	}
}

func promoteVolume(p *ctl.Program, c *cli.Context) error {
	if c.NArg() != 1 {
		return ctl.WithHint(ctl.Usagef("promote takes one volume"), "warrenctl volume promote VOLUME")
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	name := strings.TrimPrefix(c.Args().First(), "volume/")
	plan, err := planPromotion(c.Context, s, name, p.Now())
	if err != nil {
		return err
	}
	if plan.losesData && !c.Bool("yes") {
		plan.flushNotes(p)
		if !p.Confirm(c.Context) {
			return ctl.WithHint(errors.New("not confirmed; nothing was changed"),
				"warrenctl volume promote %s --yes", name)
		}
		// The node may have returned while the user was thinking.
		current, err := planPromotion(c.Context, s, name, p.Now())
		if err != nil {
			return err
		}
		if !slices.Equal(current.operations, plan.operations) {
			return ctl.WithHint(errors.New("the state of the volume has changed in the meantime; nothing was promoted"),
				"warrenctl why volume/%s", name)
		}
	}
	return plan.run(c.Context, p, s, ctl.TimeoutOf(c))
}

// promotion is what it takes to run the tasks of a volume on its standby.
type promotion struct {
	from, to   string
	operations []v1.VolumeOperationSpec
	volumes    []*v1.Volume // of the operations
	losesData  bool
	notes      []string // what the user has to know
}

func planPromotion(ctx context.Context, s *client.Store, name string, now time.Time) (*promotion, error) {
	all, revision, err := s.Only(v1.VolumeKind.Name, v1.NodeKind.Name, v1.ServiceKind.Name, v1.TaskKind.Name).List(ctx)
	if err != nil {
		return nil, err
	}
	in := health.Input{Snapshot: control.NewSnapshot(v1.Kinds, all, revision), Now: now}
	key := meta.Key{Kind: v1.VolumeKind.Name, Name: name}
	o, exists := in.Snapshot.Get(key)
	if !exists {
		return nil, ctl.NotFound(key)
	}
	v := o.(*v1.Volume)
	if err := checkStandby(v, now); err != nil {
		return nil, err
	}
	plan := &promotion{from: v.Status.Node, to: v.Status.Standby.Node}
	for _, step := range health.PlanPromotion(in, v) {
		if err := plan.add(step, now); err != nil {
			return nil, err
		}
	}
	for _, d := range health.LocalDataBeside(in, v) {
		plan.note("warning: %s", ctl.Sanitize(d.Describe("stays on node "+plan.from)))
	}
	if missing := v.Status.Standby.MissingImages; len(missing) > 0 {
		plan.note("warning: node %s still has to fetch these images: %s", plan.to, strings.Join(missing, ", "))
	}
	return plan, nil
}

// checkStandby returns an error unless a volume has a standby that can take over.
func checkStandby(v *v1.Volume, now time.Time) (err error) {
	name, st := v.Metadata.Name, &v.Status.Standby
	switch _, hasCopy := st.CopyTime(now); {
	case v.Spec.PerSlot:
		return fmt.Errorf("volume %s has perSlot; name the volume of a slot, such as %[1]s-1", name)
	case v.Spec.Standby.Every == 0 && st.Node == "": // a standby outlasts its spec while it may have the only copy
		return ctl.WithHint(fmt.Errorf("volume %s has no standby", name), "warrenctl help standby")
	case st.Node == "":
		err = fmt.Errorf("no node is the standby of volume %s yet", name)
	case !st.SilentSince.IsZero():
		err = fmt.Errorf("volume %s is on node %s, and its standby, node %s, is not Ready", name, v.Status.Node, st.Node)
	case !hasCopy:
		err = fmt.Errorf("volume %s is on node %s, and its standby, node %s, has no copy", name, v.Status.Node, st.Node)
	default:
		return nil
	}
	return ctl.WithHint(err, "warrenctl why volume/%s", name)
}

func (x *promotion) note(format string, args ...any) {
	x.notes = append(x.notes, fmt.Sprintf(format, args...))
}

func (x *promotion) flushNotes(p *ctl.Program) {
	for _, note := range x.notes {
		p.Note("%s", note)
	}
	x.notes = nil
}

// add says what a step means for the user, and adds its operation.
func (x *promotion) add(step health.PromotionStep, now time.Time) error {
	v := step.Volume
	name, moves := v.Metadata.Name, step.Operation == v1.OperationMove
	x.losesData = x.losesData || !moves
	switch {
	case step.Torn != "":
		return ctl.WithHint(fmt.Errorf("volume %s cannot fail over: %s; nothing was changed", name, step.Torn),
			"warrenctl help standby   # under: A service with several volumes")
	case moves && v.Spec.Node != x.to && specHolds(v, x.to):
		return ctl.WithHint(fmt.Errorf("volume %s has to move, but its spec.node names node %s", name, v.Spec.Node),
			"warrenctl volume move %s --to %s", name, x.to)
	case moves && step.HasCopy:
		x.note("volume %s switches over from node %s to %s; nothing is lost", name, x.from, x.to)
	case moves:
		x.note("warning: volume %s has no copy on node %s; its tasks wait until all of it has moved", name, x.to)
	case step.Operation == "":
		x.note("warning: volume %s has no copy on node %s; its tasks wait until it is moved or restored", name, x.to)
		return nil
	default:
		x.note("%s: volume %s continues on node %s, and loses what was written after %s (%s ago)",
			step.Problem, name, x.to, step.Copied.UTC().Format(time.RFC3339), v1.Age(step.Copied, now))
		if v.Status.Standby.PredatesRestore() {
			x.note("warning: this may undo the last restore or reset of volume %s, which node %s is not known to have copied", name, x.to)
		}
		if v.Status.Standby.Fenceable() {
			x.note("its writers on node %s are certain to have stopped before that happens", x.from)
		} else {
			x.note("warning: its writers may still run on node %s until that node hears of this; "+
				"if it is only cut off, switch it off first", x.from)
			x.note("if a snapshot was restored on node %s while it was cut off, this undoes that, too", x.from)
		}
	}
	x.operations = append(x.operations, v1.VolumeOperationSpec{Volume: name, Type: step.Operation, Node: x.to})
	x.volumes = append(x.volumes, v)
	return nil
}

// run asks for all operations in one commit, and waits for them.
func (x *promotion) run(ctx context.Context, p *ctl.Program, s *client.Store, most ctl.Timeout) error {
	var creates []store.Op
	var watchers []*moveWatcher
	for i, spec := range x.operations {
		op := newOperation(spec)
		creates = append(creates, store.CreateOp(op))
		watchers = append(watchers, &moveWatcher{p: p, volume: spec.Volume, from: x.from, to: x.to, operation: op,
			lastFailover: x.volumes[i].Status.Standby.Failover.Turn})
	}
	if _, err := s.Commit(ctx, creates...); err != nil {
		return err
	}
	x.flushNotes(p) // only now: without quorum, the plan comes from an outdated state
	for _, w := range watchers {
		if err := w.run(ctx, s, most); err != nil {
			return err
		}
	}
	return nil
}

// awaitsLeases reports whether the node of a volume has yet to confirm that its writers hold leases. Until then nothing
// fails over by itself, so a switchover is not complete.
func awaitsLeases(v *v1.Volume) bool {
	st := &v.Status.Standby
	return st.MaxLoss != 0 && st.Writer.Turn != 0 && st.Writer.Turn != st.Turn
}
