// Package warrenctl is the command line of Warren, with one file for each verb. It only presents what the API of a node offers.
// The binary warren calls Main when it is started as warrenctl; the command in standalone is smaller and includes no node.
package warrenctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// Version is the version of the program, set by package main.
var Version = "unknown"

// Functions of the node, which only the command warren has. It sets them.
var (
	// Recover runs warren recover with these arguments and returns its exit code.
	Recover func(args []string) int
	// StartStore creates a store with these objects in an empty directory and starts it once.
	StartStore func(ctx context.Context, dir string, objects []meta.Object, revision store.Revision) error
)

// DefaultServer is the socket of the local node.
const DefaultServer = "unix:///run/warren/warren.sock"

// program is one invocation of warrenctl.
type program struct {
	in       io.Reader
	out, err io.Writer
	now      func() time.Time
	getenv   func(string) string
	// interactive is true if err is a terminal, where lines can be overwritten.
	interactive bool
	// version is the version of warrenctl.
	version string
	// recoverNode runs warren recover, and startStore starts a store from a backup. Both are nil in a warrenctl without a node.
	recoverNode func(args []string) int
	startStore  func(ctx context.Context, dir string, objects []meta.Object, revision store.Revision) error
	// conn is the connection, once it is made.
	conn *client.Store
	// globalFlags are the given flags of warrenctl itself.
	globalFlags []string
	// renewal is closed when the renewal of a certificate has finished.
	renewal      chan struct{}
	userEndpoint *endpoint // of a user
	// staleWarning prints the warning once.
	staleWarning sync.Once
	// pulls are the running image pulls of the node, for describe.
	pulls []host.Pull
	// peers are the connections between nodes, for describe and get.
	peers []host.PeerState
	// output is out after guardOutput.
	output *terminalWriter
	// compose caches the Compose files in the arguments.
	compose composeInput
}

// Main runs warrenctl with the given arguments and returns its exit code.
func Main(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	p := &program{in: os.Stdin, out: stdout, err: stderr, now: time.Now, getenv: os.Getenv, interactive: isTerminal(stderr)}
	return execute(p, ctx, args)
}

// execute runs one command line and returns its exit code.
func execute(p *program, ctx context.Context, args []string) (code int) {
	defer p.recoverPanic(&code)
	p.version, p.recoverNode, p.startStore = Version, Recover, StartStore
	p.guardOutput()
	app := newApp(p)
	if len(args) > 0 && args[0] == completeVerb {
		return runComplete(p, ctx, app, args[1:])
	}
	line, err := parseArgs(app, args)
	if err == nil {
		p.globalFlags = line.globalFlags
	}
	switch {
	case err != nil:
	case line.help:
		err = printUsage(p, app, line)
	default:
		err = app.RunContext(ctx, line.args(app.Name))
	}
	return p.finish(ctx, err)
}

// guardOutput escapes what is printed on a terminal from now on, and lets finish notice a failed write.
func (p *program) guardOutput() {
	p.output = &terminalWriter{out: p.out, terminal: isTerminal(p.out)}
	p.out = p.output
}

// finish closes the connection, prints the error of a verb and returns the exit code. guardOutput must have been called.
func (p *program) finish(ctx context.Context, err error) int {
	p.close()
	p.output.flush()
	if err == nil && p.output.err != nil {
		err = fmt.Errorf("print: %w", p.output.err)
	}
	if ctx.Err() != nil && err != nil && !hasNoMessage(err) {
		return codeInterrupted
	}
	return p.printError(err)
}

// newApp returns all commands in the order of the help.
func newApp(p *program) *cli.App {
	app := &cli.App{
		Name:            "warrenctl",
		Usage:           "manage a Warren cluster",
		HideHelpCommand: true,
		HideHelp:        true,
		HideVersion:     true,
		// File names can contain commas, see fileNames.
		DisableSliceFlagSeparator: true,
		ExitErrHandler:            func(*cli.Context, error) {},
		Writer:                    p.out,
		ErrWriter:                 p.err,
		Flags:                     globalFlags(),
		Commands: []*cli.Command{
			applyCommand(p), diffCommand(p), convertCommand(p), getCommand(p), describeCommand(p), whyCommand(p), createCommand(p), deleteCommand(p), editCommand(p), labelCommand(p),
			annotateCommand(p), scaleCommand(p), restartCommand(p), rolloutCommand(p), confirmCommand(p), gitopsCommand(p), waitCommand(p),
			logsCommand(p), execCommand(p), cpCommand(p), portForwardCommand(p), topCommand(p), tokenCommand(p), userCommand(p), loginCommand(p), whoamiCommand(p), configCommand(p), clusterCommand(p), eventsCommand(p), auditCommand(p), graphCommand(p), nodeCommand(p), imageCommand(p), volumeCommand(p), backupCommand(p), bundleCommand(p), debugCommand(p), explainCommand(p), schemaCommand(p), completionCommand(p), versionCommand(p), helpCommand(p),
		},
		OnUsageError: flagValueError,
	}
	disableHelp(app.Commands)
	return app
}

// action returns the action of a command.
func (p *program) action(run func(*program, *cli.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error { return run(p, c) }
}

// disableHelp prevents the cli package from printing its own help.
func disableHelp(all []*cli.Command) {
	for _, c := range all {
		c.HideHelp, c.OnUsageError = true, flagValueError
		disableHelp(c.Subcommands)
	}
}

// nodeFlag returns the flag for commands about a single node.
func nodeFlag() cli.Flag {
	return &cli.StringFlag{Name: "node", Usage: "name of the node (default: the connected one)"}
}

// client returns the connection, which is made on the first call. With --node, all calls are forwarded to that node.
func (p *program) client(c *cli.Context) (*client.Store, error) {
	if name := c.String("node"); name != "" {
		c.Context = client.WithNode(c.Context, name)
	}
	return p.dial(p.readClientFlags(c))
}

// warnStale warns once that the data may be out of date.
func (p *program) warnStale(text string) {
	p.staleWarning.Do(func() { p.note("warning: %s", text) })
}

func (p *program) printf(format string, args ...any) { _, _ = fmt.Fprintf(p.out, format, args...) }

// note prints a message that is not part of the result.
func (p *program) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if p.interactive {
		text = escapeAll(text)
	}
	_, _ = fmt.Fprintln(p.err, text)
}

// hasNoMessage reports whether an error only carries an exit code.
func hasNoMessage(err error) bool {
	var e *exitError
	return errors.As(err, &e) && e.err == nil
}

// refName returns a reference as users type it: service/web.
func refName(kind, name string) string { return strings.ToLower(kind) + "/" + name }
