// Corenode is a node without any add-on, for TestCoreAlone. It takes the commands run and join as the harness gives them.
package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/host/machine/devices"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/network/wireguard"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/logs"
)

func main() {
	if code, is := node.RunDaemon(os.Args, nil); is {
		os.Exit(code)
	}
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "warren:", err)
		os.Exit(1)
	}
}

func run(command string, args []string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	node.Version = meta.Release
	cfg := node.Config{DataDir: os.Getenv("WARREN_DATA_DIR"), RunDir: os.Getenv("WARREN_RUN_DIR"),
		Log: logr.FromSlogHandler(slog.NewTextHandler(os.Stderr, nil)), LogBuffer: &logs.LogBuffer{}}
	cfg.Registry.Parallel, cfg.Mesh.Port = registry.DefaultParallel, wireguard.DefaultPort
	cfg.ImageGC, cfg.Devices = images.GC{High: 100}, &devices.Pool{}

	var manager, token string
	if command == "join" {
		manager, args = args[0], args[1:]
	}
	flags := flag.NewFlagSet(command, flag.ContinueOnError)
	flags.StringVar(&cfg.NodeName, "node-name", "", "name of this node")
	flags.StringVar(&cfg.ListenFlag, "listen", "", "HOST:PORT of the API")
	flags.StringVar(&token, "token", "", "token for join")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if cfg.Listen, cfg.Advertise, err = netif.ParseNodeAddress(cfg.ListenFlag, ""); err != nil {
		return err
	}
	if manager != "" {
		if err := node.Join(ctx, cfg, manager, token); err != nil {
			return err
		}
	}
	return node.Run(ctx, cfg)
}
