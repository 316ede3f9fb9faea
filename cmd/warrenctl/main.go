// Package warrenctl is the command line of Warren, which only presents what the API of a node offers. It has the table of verbs, the
// parsing of arguments, help and completion. The verbs are in groups below internal, and share internal/ctl, printer and resource.
// The binary warren calls Main when it is started as warrenctl; the command in standalone is smaller and includes no node.
package warrenctl

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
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

// Main runs warrenctl with the given arguments and returns its exit code.
func Main(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	p := &ctl.Program{In: os.Stdin, Out: stdout, Err: stderr, Now: time.Now, Getenv: os.Getenv, Interactive: ctl.IsTerminal(stderr)}
	return execute(p, ctx, args)
}

// execute runs one command line and returns its exit code.
func execute(p *ctl.Program, ctx context.Context, args []string) (code int) {
	defer p.RecoverPanic(&code)
	p.Version, p.RecoverNode, p.StartStore = Version, Recover, StartStore
	p.Context = ctx
	p.GuardOutput()
	if len(args) > 0 && args[0] == completeVerb {
		return runComplete(p, ctx, newApp(p), args[1:])
	}
	return p.Finish(ctx, runLine(p, ctx, args))
}

// runLine parses a command line and runs its verb.
func runLine(p *ctl.Program, ctx context.Context, args []string) error {
	app := newApp(p)
	line, err := parseArgs(app, args)
	if err != nil {
		return err
	}
	p.GlobalFlags = line.globalFlags
	run := func() error {
		return app.RunContext(store.WithMajority(ctx, line.needsMajority()), line.args(app.Name))
	}
	switch {
	case line.help:
		p.Printf("%s", usageText(app, line))
		return nil
	case p.IsPreview():
		return line.preview(p, run)
	}
	return run()
}

// newApp returns the command line.
func newApp(p *ctl.Program) *cli.App {
	app := &cli.App{
		Name:            "warrenctl",
		Usage:           "manage a Warren cluster",
		HideHelpCommand: true,
		HideHelp:        true,
		HideVersion:     true,
		// File names can contain commas, see ctl.FileNames.
		DisableSliceFlagSeparator: true,
		ExitErrHandler:            func(*cli.Context, error) {},
		Writer:                    p.Out,
		ErrWriter:                 p.Err,
		Flags:                     ctl.GlobalFlags(),
		Commands:                  allVerbs(p),
		OnUsageError:              flagValueError,
	}
	disableHelp(app.Commands)
	return app
}

// disableHelp prevents the cli package from printing its own help.
func disableHelp(all []*cli.Command) {
	for _, c := range all {
		c.HideHelp, c.OnUsageError = true, flagValueError
		disableHelp(c.Subcommands)
	}
}
