// Package ctl has what all verbs of warrenctl share: the Program with its streams and its connection, common flags, the reading of
// files, errors and exit codes.
package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// Program is one invocation of warrenctl.
type Program struct {
	In       io.Reader
	Out, Err io.Writer
	Now      func() time.Time
	Getenv   func(string) string
	// Context, if not nil, can interrupt the first login at a site.
	Context context.Context
	// Interactive is true if Err is a terminal, where lines can be overwritten.
	Interactive bool
	// IsBrief is set for compose up, which prints only what changes, what takes long, and what the user has to act on.
	IsBrief bool
	// Version is the version of warrenctl.
	Version string
	// RecoverNode runs warren recover, and StartStore starts a store from a backup. Both are nil in a warrenctl without a node.
	RecoverNode func(args []string) int
	StartStore  func(ctx context.Context, dir string, objects []meta.Object, revision store.Revision) error
	// Resolve, if not nil, replaces all ways to find a cluster: flags, variables, files and the local socket.
	Resolve func(ClientFlags) (Endpoint, error)
	// Conn is the connection, once it is made.
	Conn *client.Store
	// GlobalFlags are the given flags of warrenctl itself.
	GlobalFlags []string
	// renewal is closed when the renewal of a certificate has finished.
	renewal        chan struct{}
	usesCredential bool
	userEndpoint   *Endpoint // of a user
	// staleWarning prints the warning once.
	staleWarning sync.Once
	// Pulls are the running image pulls of the node, for describe.
	Pulls []host.Pull
	// Peers are the connections between nodes, for describe and get.
	Peers []host.PeerState
	// Embedded is true if the verb runs inside warrenctl ui or site each, whose process it shares.
	Embedded bool
	// OneOfSites is the name of the site, if the same verb runs for others, too.
	OneOfSites string
	// Listed is not nil under site each --list.
	Listed *ListedRun
	// Review, if not nil, sees each change of resource.Modify before it is committed, with the words that report it. An error refuses it.
	Review func(was, now meta.Object, done string) error
	// DryRun makes resource.Modify have its changes checked by the cluster, but not stored.
	DryRun bool
	// Upload, if not nil, replaces the files, variables and keys of this machine for apply and diff.
	Upload *Upload
	// Terminal, if not nil, takes the place of the terminal and the signals of this process for exec.
	Terminal *Terminal
	// output is Out after GuardOutput.
	output *terminalWriter
}

// Terminal is an xterm that is connected to In and Out of a Program.
type Terminal struct {
	Size   host.TerminalSize
	Events <-chan host.CommandEvent
}

// GuardOutput escapes what is printed on a terminal from now on, and lets Finish notice a failed write.
func (p *Program) GuardOutput() {
	p.output = &terminalWriter{out: p.Out, terminal: IsTerminal(p.Out)}
	p.Out = p.output
}

// Finish closes the connection, prints the error of a verb and returns the exit code. GuardOutput must have been called.
func (p *Program) Finish(ctx context.Context, err error) int {
	p.close()
	p.output.flush()
	if err == nil && p.output.err != nil {
		err = fmt.Errorf("print: %w", p.output.err)
	}
	if p.Listed != nil {
		p.Listed.Err = err
	}
	if ctx.Err() != nil && err != nil && !hasNoMessage(err) {
		return CodeInterrupted
	}
	return p.printError(err)
}

// Action returns the action of a command.
func (p *Program) Action(run func(*Program, *cli.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error { return run(p, c) }
}

// Client returns the connection, which is made on the first call. With --node, all calls are forwarded to that node.
func (p *Program) Client(c *cli.Context) (*client.Store, error) {
	if name := c.String("node"); name != "" {
		c.Context = client.WithNode(c.Context, name)
	}
	return p.Dial(p.ReadClientFlags(c))
}

// warnStale warns once that the data may be out of date.
func (p *Program) warnStale(text string) {
	p.staleWarning.Do(func() { p.Note("warning: %s", text) })
}

// Printf prints a part of the result.
func (p *Program) Printf(format string, args ...any) { _, _ = fmt.Fprintf(p.Out, format, args...) }

// Note prints a message that is not part of the result.
func (p *Program) Note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if p.Interactive {
		text = EscapeAll(text)
	}
	_, _ = fmt.Fprintln(p.Err, text)
}

// NodeFlag returns the flag for commands about a single node.
func NodeFlag() cli.Flag {
	return &cli.StringFlag{Name: "node", Usage: "name of the node (default: the connected one)"}
}

// hasNoMessage reports whether an error only carries an exit code.
func hasNoMessage(err error) bool {
	var e *ExitError
	return errors.As(err, &e) && e.Err == nil
}
