package cluster

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
)

const (
	// attemptTimeout ends a query on a connection whose other end has vanished.
	attemptTimeout = 15 * time.Second
	// settleTimeout is how long a node that is back may take to be as ready as it was.
	settleTimeout = 20 * time.Second
)

// departure is what differs between a restart and a reboot.
type departure struct {
	done    string
	id      func(*rpc.NodeProcess) string // of what ends
	request func(client.NodeOperations, context.Context, *rpc.NodeRestartRequest) (*rpc.NodeRestartResponse, error)
}

func nodeRestartCommand(p *ctl.Program) *cli.Command {
	d := departure{"restarted", (*rpc.NodeProcess).GetProcessId, client.NodeOperations.Restart}
	return &cli.Command{
		Name: "restart", Usage: "restart warren on a node, and wait until it is back", ArgsUsage: "NAME",
		Description: "Tasks keep running, and a manager stays unlocked. The node reads its configuration file again, and\n" +
			"refuses if that would keep it from starting.",
		Flags: departureFlags(), Action: p.Action(d.run),
	}
}

func nodeRebootCommand(p *ctl.Program) *cli.Command {
	d := departure{"rebooted", (*rpc.NodeProcess).GetBootId, client.NodeOperations.Reboot}
	return &cli.Command{
		Name: "reboot", Usage: "reboot the machine of a node, and wait until it is back", ArgsUsage: "NAME",
		Description: "Its tasks stop; to move them first, drain the node. It refuses if it might not come back, or if the\n" +
			"managers need it. See warrenctl help nodes.",
		Flags:  append(departureFlags(), &cli.BoolFlag{Name: "ignore-locks", Usage: "do not wait for the update locks of tasks"}),
		Action: p.Action(d.run),
	}
}

func departureFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "force", Usage: "accept the risks that the node names"},
		&cli.BoolFlag{Name: "dry-run", Usage: "only say whether the node would refuse"},
		ctl.TimeoutFlag(ctl.InTotal),
	}
}

func (d departure) run(p *ctl.Program, c *cli.Context) error {
	n, err := nodeNamed(p, c)
	if err != nil {
		return err
	}
	before, err := n.Process(c.Context, &rpc.NodeProcessRequest{Node: n.name})
	if err != nil {
		return err
	}
	w := &returnWatcher{departure: d, p: p, node: n, before: before, state: "it has not stopped yet",
		order: &rpc.NodeRestartRequest{Node: n.name, Id: d.id(before), Force: c.Bool("force"), DryRun: c.Bool("dry-run")}}
	w.order.IgnoreLocks = c.Bool("ignore-locks")
	err = w.send(c.Context)
	if w.order.DryRun && err == nil {
		p.Printf("node/%s can be %s (dry run)\n", n.name, d.done)
		return nil
	}
	if err != nil && (w.order.DryRun || !isAway(err)) {
		return err
	}
	p.Note("waiting for node/%s to %s", n.name, c.Command.Name)
	timed, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	err = w.wait(timed)
	switch {
	case w.after != nil:
		p.Printf("node/%s %s\n", n.name, d.done)
		for _, problem := range w.after.GetProblems() {
			p.Note("warning: it is not ready: %s", ctl.Sanitize(problem))
		}
		return nil
	case ctl.TimedOut(c.Context, timed, err):
		err = fmt.Errorf("node/%s is not back after %s: %s", n.name, c.Duration("timeout"), ctl.Sanitize(w.state))
		return &ctl.ExitError{Err: err, Code: ctl.CodeTimeout, Hint: "warrenctl why node/" + n.name}
	}
	return err
}

// returnWatcher waits for a node by asking it. No watch would do: the store may have no majority, or be the one to leave.
type returnWatcher struct {
	departure
	p     *ctl.Program
	node  remoteNode
	order *rpc.NodeRestartRequest

	accepted      bool
	deferred      bool             // it has waited for update locks
	before, after *rpc.NodeProcess // after is nil unless the node is back
	state         string           // why it is not back
}

func (w *returnWatcher) send(ctx context.Context) error {
	answer, err := w.request(w.node.NodeOperations, ctx, w.order)
	w.accepted = err == nil
	for _, risk := range answer.GetRisks() {
		w.p.Note("warning: %s", ctl.Sanitize(risk))
	}
	return err
}

func (w *returnWatcher) wait(ctx context.Context) error {
	for lastAway := time.Now(); ; {
		if err := ctl.Sleep(ctx, reconnectInterval); err != nil {
			return err
		}
		if err := w.look(ctx); err != nil && !isAway(err) {
			return err
		}
		switch {
		case w.after == nil:
			lastAway = time.Now()
		case len(w.after.GetProblems()) <= len(w.before.GetProblems()), w.after.GetLocked():
			return nil
		case time.Since(lastAway) > settleTimeout:
			return nil
		}
	}
}

func (w *returnWatcher) noteLocks(holders []string) {
	state := "it waits for the update lock of " + strings.Join(holders, ", ") + ", and then reboots by itself"
	if state != w.state {
		w.p.Note("%s; --ignore-locks overrides that", ctl.Sanitize(state))
	}
	w.state, w.deferred = state, true
	w.accepted = false // if the node gives up the reboot, another request tells why
}

func (w *returnWatcher) look(ctx context.Context) error {
	asking, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	now, err := w.node.Process(asking, &rpc.NodeProcessRequest{Node: w.node.name})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	w.after = nil
	hasOnlyRestarted := w.id(now) == w.order.GetId() && now.GetProcessId() != w.before.GetProcessId()
	switch {
	case err != nil:
		w.state = "it does not answer"
	case len(now.GetLockHolders()) > 0 && !now.GetLeaving():
		w.noteLocks(now.GetLockHolders())
	case w.deferred && hasOnlyRestarted && !now.GetLeaving():
		return fmt.Errorf("the reboot of node/%s was canceled: warren has restarted there", w.node.name)
	case w.id(now) == w.order.GetId():
		w.state = "it has not stopped yet"
		if !w.accepted && !now.GetLeaving() { // the request was lost
			return w.send(ctx)
		}
	case !now.GetStarted():
		w.state = "it is starting: " + strings.Join(now.GetProblems(), "; ")
	default:
		w.after = now
	}
	return err
}
