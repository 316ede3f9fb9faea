package volumes

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/ties"
	"warren.io/warren/runtime/store"
)

func volumeMoveCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "move", Usage: "move the data of a volume, and its tasks, to another node", ArgsUsage: "VOLUME --to NODE",
		Description: "The data is copied while tasks use it; they stop only for the last part. The old node keeps the data until the copy is complete.\n" +
			"The move continues if you interrupt this command. To cancel it, move the volume to the node with the data.\n" +
			"Snapshots stay on their node. The spec of the volume changes only if it names a node, and never for a move to its standby.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "`NODE` to move the data to"},
			&cli.BoolFlag{Name: "no-wait", Usage: "return immediately"},
			ctl.TimeoutFlag(ctl.SinceProgress),
		},
		Action: p.Action(moveVolume),
	}
}

func moveVolume(p *ctl.Program, c *cli.Context) error {
	to := c.String("to")
	if c.NArg() != 1 || to == "" {
		return ctl.WithHint(ctl.Usagef("missing volume or target node"), "warrenctl volume move VOLUME --to NODE")
	}
	s, x, err := dialSite(p, c)
	if err != nil {
		return err
	}
	key := meta.Key{Kind: v1.VolumeKind.Name, Name: strings.TrimPrefix(c.Args().First(), "volume/")}
	v := resource.Named(x.volumes, key.Name)
	switch {
	case resource.Named(x.nodes, to) == nil:
		return ctl.WithHint(fmt.Errorf("node %q: %w", to, store.ErrNotFound), "warrenctl get nodes")
	case v == nil:
		return ctl.NotFound(key)
	case v.Spec.Remote():
		return v1.CheckOnNode(v)
	}
	if home := resource.Named(x.nodes, v.Status.Node); to == v.Status.Standby.Node && home != nil && home.Status.State == v1.NodeDown {
		p.Note("warning: the move waits for node %s, which is Down; to go on without it: warrenctl volume promote %s",
			v.Status.Node, key.Name)
	}
	if from := v.Status.Node; from != "" && from != to {
		resource.NoteLocalData(p, health.LocalDataBeside(resource.ServicesAndTasks(c.Context, s), v), "stays on node "+from)
	}
	m := &moveWatcher{p: p, volume: key.Name, to: to, from: v.Status.Node, onProgress: func() {}}
	m.lastFailover = v.Status.Standby.Failover.Turn
	set := ties.Together(v, ties.Among(x.volumes))
	if err := moveSpecs(p, c, s, set, to); err != nil {
		return err
	}
	if !specHolds(v, to) {
		if m.operation, err = startMove(p, c, s, key.Name, to); err != nil {
			return err
		}
		p.Printf("volume/%s %s\n", key.Name, describeMove(v, to))
	}
	for _, other := range set {
		if other != v && m.from != to {
			p.Note("volume %s moves with it, since its tasks write both", other.Metadata.Name)
		}
	}
	if m.from == "" || c.Bool("no-wait") {
		return nil
	}
	return m.run(c.Context, s, ctl.TimeoutOf(c))
}

// moveSpecs changes spec.node of those volumes that it would keep from a node, or move back.
func moveSpecs(p *ctl.Program, c *cli.Context, s *client.Store, volumes []*v1.Volume, to string) error {
	var keys []meta.Key
	for _, v := range volumes {
		if specHolds(v, to) {
			keys = append(keys, v.Key())
		}
	}
	if len(keys) == 0 {
		return nil
	}
	return resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
		v := o.(*v1.Volume)
		v.Spec.Node = to
		return describeMove(v, to), nil
	})
}

// startMove asks for a move, and returns when it has been accepted.
func startMove(p *ctl.Program, c *cli.Context, s *client.Store, volume, to string) (*v1.VolumeOperation, error) {
	op, err := startOperation(p, c.Context, s, newOperation(v1.VolumeOperationSpec{Volume: volume, Type: v1.OperationMove, Node: to}))
	if err != nil {
		return nil, err
	}
	return op.VolumeOperation, op.await(c.Context, func(s v1.VolumeOperationStatus) bool { return s.Phase != "" })
}

func describeMove(v *v1.Volume, to string) string {
	switch at := v.Status.Node; {
	case at == "":
		return "will be created on node " + to
	case at == to && v.Status.Move.To != "":
		return "stays on node " + to
	case at == to:
		return "is on node " + to
	}
	return "moving to node " + to
}

// moveWatcher shows how the data moves. The cluster does this with or without it.
type moveWatcher struct {
	p                *ctl.Program
	volume, to, from string
	operation        *v1.VolumeOperation // nil if the spec asks for the move
	lastFailover     int64               // its turn, before the move
	lastLine         string
	onProgress       func()
}

func (m *moveWatcher) run(ctx context.Context, s *client.Store, most ctl.Timeout) error {
	timed, further, cancel := most.Context(ctx)
	defer cancel()
	m.onProgress = further
	var v *v1.Volume
	kinds := []string{v1.VolumeKind.Name}
	if m.operation != nil {
		kinds = append(kinds, v1.VolumeOperationKind.Name)
	}
	err := resource.WatchState(m.p, timed, s.Only(kinds...), func(key meta.Key, o meta.Object) {
		switch op, exists := o.(*v1.VolumeOperation); {
		case key == meta.Key{Kind: v1.VolumeKind.Name, Name: m.volume}:
			v, _ = o.(*v1.Volume)
		case m.operation == nil || key != m.operation.Key():
		case exists:
			m.operation.Status = op.Status
		default:
			m.operation.Status = v1.VolumeOperationStatus{Phase: v1.OperationFailed, Message: "its operation was deleted"}
		}
	}, func() error {
		if v == nil {
			return &ctl.ExitError{Err: fmt.Errorf("volume %q was deleted in the meantime", m.volume), Code: ctl.CodeNegative}
		}
		return m.report(v)
	})
	if m.p.Interactive && m.lastLine != "" {
		_, _ = fmt.Fprintln(m.p.Err)
	}
	back := fmt.Sprintf("warrenctl volume move %s --to %s", m.volume, m.from)
	switch {
	case errors.Is(err, resource.ErrDone):
		m.p.Printf("volume/%s is on node %s\n", m.volume, m.to)
		if f := v.Status.Standby.Failover; f.Turn != m.lastFailover {
			m.p.Note("%s; if node %s returns with its data, that is kept: warrenctl volume kept", health.DescribeFailover(f), f.From)
			return nil
		}
		m.noteSnapshots(ctx, s)
		return nil
	case ctl.TimedOut(ctx, timed, err):
		return &ctl.ExitError{Err: fmt.Errorf("volume/%s is not on node %s %s: %s; the move continues", m.volume, m.to, most, m.lastLine),
			Code: ctl.CodeTimeout, Hint: "warrenctl describe volume/" + m.volume + ", or " + back + ", which cancels it"}
	case ctx.Err() != nil:
		m.p.Note("the move continues; to cancel it: %s", back)
	}
	return err
}

// noteSnapshots says where the snapshots are after a move.
func (m *moveWatcher) noteSnapshots(ctx context.Context, s *client.Store) {
	if m.from == m.to {
		return
	}
	all, err := s.Host.ListSnapshots(client.WithNode(ctx, m.from), m.volume)
	if err != nil || len(all) > 0 {
		m.p.Note("its snapshots stay on node %s: warrenctl volume snapshots %s --node %s", m.from, m.volume, m.from)
	}
}

// report prints the progress. It returns resource.ErrDone when the data has arrived.
func (m *moveWatcher) report(v *v1.Volume) error {
	line := MoveStatus(v)
	switch {
	case m.operation != nil && m.operation.Status.Phase == v1.OperationFailed:
		return &ctl.ExitError{Err: fmt.Errorf("volume %q cannot move to node %s: %s", m.volume, m.to, m.operation.Status.Message),
			Code: ctl.CodeNegative}
	case m.operation == nil && v.Spec.Node != m.to:
		return &ctl.ExitError{Err: fmt.Errorf("another user is moving volume %q to another node: %s", m.volume, v.Spec.Node),
			Code: ctl.CodeNegative}
	case v.Status.Node == m.to && v.Status.Move.To == "":
		if m.from == m.to || !awaitsLeases(v) {
			return resource.ErrDone
		}
		line = fmt.Sprintf("to node %s: waiting for that node to confirm", m.to)
	}
	if line == m.lastLine {
		return nil
	}
	m.lastLine = line
	m.onProgress()
	if m.p.Interactive {
		_, _ = fmt.Fprintf(m.p.Err, "\r\x1b[K%s", line)
	} else {
		m.p.Note("%s", line)
	}
	return nil
}

// MoveStatus returns the progress of a move, or "".
func MoveStatus(v *v1.Volume) string {
	m := &v.Status.Move
	at := ""
	if m.Copied > 0 {
		at = ", " + v1.Size(m.Copied)
		at += ctl.When(v.Status.Used > 0, " of about "+v1.Size(max(v.Status.Used, m.Copied)))
	}
	switch {
	case m.To == "" && v.Status.Node != "" && specAsksForMove(v):
		return "to node " + v.Spec.Node + ": starting"
	case m.To == "":
		return ""
	case m.Message != "":
		return fmt.Sprintf("to node %s: %s", m.To, m.Message)
	case m.Forced():
		return why.DescribeTakeover(v)
	case m.Phase == v1.MoveStopping && m.Still != m.Turn:
		return fmt.Sprintf("to node %s: stopping tasks to copy the rest", m.To)
	case m.Phase == v1.MoveStopping:
		return fmt.Sprintf("to node %s: copying the rest%s", m.To, at)
	case m.Pass == 0:
		return fmt.Sprintf("to node %s: waiting for that node", m.To)
	case m.Pass > 1:
		return fmt.Sprintf("to node %s: copying recent changes (pass %d)%s", m.To, m.Pass, at)
	}
	return fmt.Sprintf("to node %s: copying%s", m.To, at)
}
