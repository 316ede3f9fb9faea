package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
)

// reconnectInterval is the wait before a node that is away is asked again.
const reconnectInterval = 500 * time.Millisecond

func nodeLogsCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "logs", Usage: "print the log of warren on a node", ArgsUsage: "NAME", Action: p.Action(printNodeLog),
		Description: "This includes the lines from before a restart or crash, and those of earlier boots that the journal has.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "keep printing new lines, also after a restart"},
			&cli.IntFlag{Name: "tail", Aliases: []string{"n"}, Value: -1, Usage: "print only the last lines"},
			&cli.StringFlag{Name: "ingress", Usage: "print the node's access log of this Ingress instead"},
			&cli.StringFlag{Name: "since",
				Usage: "print only lines newer than an age like 5m or a time like 2026-01-02T15:04:05Z"},
		},
	}
}

func nodeCheckCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "check", Usage: "run warren check on a node", ArgsUsage: "NAME", Action: p.Action(checkNode),
		Description: "This uses the settings of the running node, and changes nothing.\n" +
			"The exit code is 1 if a check has failed, and 0 if there are at most warnings.",
		Flags: []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "text or json"}},
	}
}

// remoteNode is the node in the arguments.
type remoteNode struct {
	client.NodeOperations
	name string
}

func nodeNamed(p *ctl.Program, c *cli.Context) (remoteNode, error) {
	if c.NArg() > 1 {
		return remoteNode{}, ctl.WithHint(ctl.Usagef("%s: name one node at a time", c.Command.Name),
			"warrenctl node %s %s", c.Command.Name, c.Args().First())
	}
	s, keys, err := nodesNamed(p, c)
	if err != nil {
		return remoteNode{}, err
	}
	return remoteNode{s.NodeOperations(), keys[0].Name}, nil
}

// isAway reports whether an error may pass when a node or the manager in between has started again.
func isAway(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, context.Canceled)
}

func checkNode(p *ctl.Program, c *cli.Context) error {
	format := c.String("output")
	if format != "text" && format != "json" {
		return ctl.Usagef("--output %q: use text or json", format)
	}
	n, err := nodeNamed(p, c)
	if err != nil {
		return err
	}
	report, err := n.Check(c.Context, &rpc.NodeCheckRequest{Node: n.name})
	if err != nil {
		return err
	}
	if format == "json" {
		p.Printf("%s", report.GetJson())
	} else {
		p.Printf("%s", report.GetText())
	}
	if !report.GetOk() {
		return errors.New("check: at least one check failed")
	}
	return nil
}

func readLogFlags(c *cli.Context) (*rpc.NodeLogRequest, error) {
	q := &rpc.NodeLogRequest{Follow: c.Bool("follow"), Tail: new(int64(c.Int("tail"))), Ingress: c.String("ingress")}
	if q.GetTail() < -1 {
		return nil, ctl.Usagef("--tail %d: use a number of lines, or -1 for all", q.GetTail())
	}
	since := c.String("since")
	if age, err := time.ParseDuration(since); err == nil && age >= 0 {
		q.MaxAge = max(int64(age), 1) // sent as an age, since the node's clock may be wrong
	} else if at, err := time.Parse(time.RFC3339, since); err == nil {
		q.Since = at.UnixNano()
	} else if since != "" {
		return nil, ctl.Usagef("--since %q: use an age like 5m or 2h30m, or a time like 2026-01-02T15:04:05Z", since)
	}
	return q, nil
}

func printNodeLog(p *ctl.Program, c *cli.Context) error {
	q, err := readLogFlags(c)
	if err != nil {
		return err
	}
	n, err := nodeNamed(p, c)
	if err != nil {
		return err
	}
	q.Node = n.name
	for {
		cursor := ""
		err := n.Log(c.Context, q, func(m *rpc.NodeLogResponse) error {
			cursor = m.GetCursor()
			return printLogLines(p, m)
		})
		if !q.Follow || !isAway(err) || c.Context.Err() != nil {
			return err
		}
		if cursor != "" {
			p.Note("lost the connection to node/%s; waiting for it", n.name)
			q = &rpc.NodeLogRequest{Node: n.name, Follow: true, After: cursor, Ingress: q.Ingress}
		}
		if q.After == "" { // it has never answered
			return err
		}
		if err := ctl.Sleep(c.Context, reconnectInterval); err != nil {
			return err
		}
	}
}

func printLogLines(p *ctl.Program, m *rpc.NodeLogResponse) error {
	if m.GetNotice() != "" {
		p.Note("warning: %s", ctl.Sanitize(m.GetNotice()))
	}
	for _, line := range m.GetLines() {
		if _, err := fmt.Fprintln(p.Out, line); err != nil {
			return fmt.Errorf("print: %w", err)
		}
	}
	return nil
}
