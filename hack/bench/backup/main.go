//go:build linux

// Command backup makes or restores one backup, so that hack/bench can measure it as a process beside restic.
//
//	benchmark backup TARGET DIR CACHE
//	benchmark restore TARGET DIR
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/host/volumes/blocks"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "benchmark:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) < 3 {
		return errors.New("usage: backup TARGET DIR CACHE, or restore TARGET DIR")
	}
	location, err := target.Parse(args[1])
	if err != nil {
		return err
	}
	t, err := target.Open(location, target.Options{})
	if err != nil {
		return err
	}
	defer t.Close()
	key, err := repository.DeriveKey("correct horse", "bench")
	if err != nil {
		return err
	}
	if args[0] == "backup" && len(args) == 4 {
		w := repository.NewWriter(key.For(repository.Volume, "db"), args[3])
		_, err := w.Backup(ctx, t, repository.About{}, blocks.Tree{Dir: args[2]}.Capture)
		return err
	}
	r := repository.OpenWithKeys(t, key)
	listing, err := r.List(ctx, repository.Series{})
	if len(listing.Backups) == 0 {
		return errors.Join(errors.New("no backup was found"), err)
	}
	return r.Extract(ctx, listing.Backups[0], args[2], repository.ExtractOptions{})
}
