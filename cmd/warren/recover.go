package main

import (
	"errors"
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/membership"
)

func recoverCommand() *cli.Command {
	return &cli.Command{Name: "recover", Usage: "rebuild the store of this node from a backup, or check whether it is usable", Flags: append(dirFlags(),
		&cli.StringFlag{Name: "from", Usage: "the backup `FILE`; without it the store in --data-dir is checked"},
		&cli.StringFlag{Name: "passphrase-file", Usage: "the first line of this `FILE` is the passphrase (default: the variable " + encryption.PassphraseVariable + ", or the terminal)"},
		&cli.BoolFlag{Name: "alone", Usage: "make this the only manager, using its own store, when the others are permanently lost"},
		&cli.BoolFlag{Name: "force", Usage: "replace the existing store and keys; with --alone, proceed even if the other managers are running"},
		&cli.BoolFlag{Name: "without-disk", Usage: "give up a missing disk; use --from, or what --data-dir has now"},
		&cli.BoolFlag{Name: "accept-hardware", Usage: "confirm that this manager's disk was moved here, and not copied"},
		&cli.BoolFlag{Name: "stop-unknown", Usage: "after a recovery: let the next run stop the tasks here that the recovered store does not know"}),
		Description: "warren must be stopped. Containers, images and logs in --data-dir are left as they are: those that the backup lists are adopted.",
		Action: func(c *cli.Context) error {
			data, run, err := dirs(c)
			if err != nil {
				return err
			}
			r := membership.Recovery{DataDir: data, RunDir: run, From: c.String("from"), Force: c.Bool("force"), Alone: c.Bool("alone"), StopUnknown: c.Bool("stop-unknown")}
			r.WithoutDisk, r.AcceptHardware = c.Bool("without-disk"), c.Bool("accept-hardware")
			aboutStore := r.From != "" || r.Alone || r.StopUnknown
			switch {
			case r.WithoutDisk && (r.Alone || r.StopUnknown || r.AcceptHardware):
				return usagef("--without-disk: use it with --from, or in a command of its own")
			case r.AcceptHardware && aboutStore:
				return usagef("--accept-hardware: use it in a command of its own")
			case r.StopUnknown && r.From != "":
				return usagef("--stop-unknown: recover and run first, then check which tasks are unknown")
			case r.Alone && (r.From != "" || r.StopUnknown):
				return usagef("--alone: uses the store of this manager; leave out --from and --stop-unknown")
			case r.From != "":
				r.Passphrases, err = encryption.Passphrases(c.String("passphrase-file"), os.Getenv)
				if errors.Is(err, encryption.ErrNoPassphrase) {
					err = fmt.Errorf("%w; try: --passphrase-file FILE, or the variable %s", err, encryption.PassphraseVariable)
				}
				if err != nil {
					return fmt.Errorf("recover: %w", err)
				}
			}
			return r.Run(c.Context)
		}}
}
