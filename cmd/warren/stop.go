package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/addons/sites/enrollment"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/containers"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/node"
	"warren.io/warren/runtime/node/machine"
)

func stopCommand() *cli.Command {
	return &cli.Command{Name: "stop", Usage: "stop warren on this machine; its tasks keep running", Flags: append(dirFlags(),
		&cli.BoolFlag{Name: "tasks", Usage: "stop the tasks, too; they start again with warren"},
		&cli.BoolFlag{Name: "all", Usage: "like --tasks, and also remove the node's network links and packet rules; data is kept"},
		&cli.StringFlag{Name: "containerd", Usage: "the `SOCKET` that warren run was started with"}),
		Action: func(c *cli.Context) error {
			data, run, err := dirs(c)
			if err != nil {
				return err
			}
			if c.Bool("all") {
				return machine.StopAll(c.Context, data, run, c.String("containerd"))
			}
			return machine.Stop(c.Context, data, run, c.String("containerd"), c.Bool("tasks"))
		}}
}

func resetCommand() *cli.Command {
	return &cli.Command{Name: "reset", Usage: "remove every trace of this node: tasks, images, state, keys", Flags: append(dirFlags(),
		&cli.StringFlag{Name: "containerd", Usage: "the `SOCKET` that warren run was started with"},
		&cli.BoolFlag{Name: "yes", Usage: "do not ask for confirmation"}, &cli.BoolFlag{Name: "yes-lose-volumes", Usage: "also remove the data of volumes, and changes to uploaded files"}),
		Action: func(c *cli.Context) error {
			data, run, err := dirs(c)
			if err != nil {
				return err
			}
			if err := checkVolumes(data, c.Bool("yes-lose-volumes")); err != nil {
				return fmt.Errorf("reset: %w", err)
			}
			if !c.Bool("yes") && !confirmed(data) {
				return fmt.Errorf("reset: not confirmed, nothing was removed; --yes skips the prompt")
			}
			return reset(c.Context, data, run, c.String("containerd"))
		}}
}

func confirmed(data string) bool {
	fmt.Fprintf(os.Stderr, "This removes all tasks, images and state of the node in %s. Type yes to continue: ", data)
	return readsYes()
}

func readsYes() bool {
	line, err := bufio.NewReader(os.Stdin).ReadString('\n')
	return err == nil && strings.TrimSpace(line) == "yes"
}

// checkVolumes refuses to remove the data of volumes unless lose is set.
func checkVolumes(data string, lose bool) error {
	kept := slices.Concat(volumes.DataDirs(data), volumes.SnapshotDirs(data), volumes.BackupFiles(data))
	kept = append(kept, volumes.BackupSeries(data)...)
	if image := node.UnmountedVolumePool(data); image != "" {
		kept = append(kept, "all volumes in "+image)
	}
	for _, dir := range containers.ChangedFileDirs(data) {
		kept = append(kept, "uploaded files that tasks have changed, in "+dir)
	}
	if lose || len(kept) == 0 {
		return nil
	}
	return fmt.Errorf("the data of these volumes would be lost:\n  %s\ncopy what you need; --yes-lose-volumes removes them as well", strings.Join(kept, "\n  "))
}

// reset removes a node, or a box that waits to become one. If it is interrupted, it can run again.
func reset(ctx context.Context, data, run, socket string) error {
	if membership.CheckNode(data) != nil && enrollment.Exists(data) {
		return enrollment.Reset(data, run)
	}
	return machine.Reset(ctx, data, run, socket)
}
