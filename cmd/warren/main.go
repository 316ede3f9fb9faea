// Command warren is a node: manager and agent in one process. Called as warrenctl, or with one of its verbs, it is the command line.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"time"

	"github.com/go-logr/logr"
	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl"
	"warren.io/warren/runtime/addons"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/part"
	keys "warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// version is set by the build, and so is the time of the newest change in it, in seconds since 1970.
var version, built = "unknown", "0"

func main() {
	if code, is := node.RunDaemon(os.Args, addons.Daemons()); is { // before anything that would take memory
		os.Exit(code)
	}
	if meta.ReleaseOf(version) != meta.Release {
		version = meta.Release + "+" + version
	}
	warrenctl.Version, node.Version = version, version
	if seconds, err := strconv.ParseInt(built, 10, 64); err == nil && seconds > 0 {
		node.Built = time.Unix(seconds, 0)
		keys.SetBuildTime(node.Built)
	}
	if code, is := runPublishedUI(os.Args); is {
		os.Exit(code)
	}
	if err := handOver(os.Args); err != nil {
		os.Exit(exitCode(err))
	}
	warrenctl.Recover = func(args []string) int {
		return exitCode(app().RunContext(context.Background(), append([]string{"warren", "recover"}, args...)))
	}
	warrenctl.StartStore = func(ctx context.Context, dir string, objects []meta.Object, revision store.Revision) error {
		return etcd.Restore(ctx, etcd.Config{DataDir: dir, Name: "verify", Kinds: v1.Kinds, Log: logr.Discard()}, objects, revision)
	}
	if filepath.Base(os.Args[0]) == "warrenctl" || isForClient(os.Args[1:]) {
		os.Exit(warrenctl.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	ctx, stop := signal.NotifyContext(context.Background(), stopSignals()...)
	defer stop()
	os.Exit(exitCode(withClientHint(os.Args, app().RunContext(ctx, reorder(os.Args)))))
}

// Exit codes, the same as warrenctl's.
const (
	codeFailed = 1
	codeUsage  = 2
)

// usagef returns an error in how a command was written.
func usagef(format string, args ...any) error {
	return part.UsageError{Err: fmt.Errorf(format, args...)}
}

func exitCode(err error) int {
	var usage part.UsageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &usage):
		fmt.Fprintf(os.Stderr, "warren: %v\ntry: warren help\n", err)
		return codeUsage
	}
	fmt.Fprintf(os.Stderr, "warren: %v\n", err)
	return codeFailed
}

func app() *cli.App {
	wrong := func(_ *cli.Context, err error, _ bool) error { return part.UsageError{Err: err} }
	a := &cli.App{
		Name: "warren", Usage: "run containers on a few machines at the edge", Version: version,
		ExitErrHandler: func(*cli.Context, error) {}, OnUsageError: wrong, Suggest: true,
		CommandNotFound: func(_ *cli.Context, name string) {
			os.Exit(exitCode(usagef("unknown command %q", name)))
		},
		Commands: []*cli.Command{runCommand(), joinCommand(), checkCommand(), stopCommand(), waitCommand(), resetCommand(), recoverCommand(), relayCommand()},
	}
	for _, c := range a.Commands {
		c.OnUsageError, c.Before = wrong, readConfigFile
	}
	return a
}
