package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"warren.io/warren/runtime/addons/backups"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/encryption"
)

func recoverCommand() *cli.Command {
	return &cli.Command{Name: "recover", Usage: "recover a whole site or the store of this node from a backup, or check the store", Flags: append(append(dirFlags(), siteFlags()...), volumePoolFlag(),
		&cli.StringFlag{Name: "from", Usage: "the `URL` or directory of a backup target, or a backup file; without it the store in --data-dir is checked"},
		&cli.StringFlag{Name: "passphrase-file", Usage: "the first line of this `FILE` is the passphrase (default: the variable " + encryption.PassphraseVariable + ", or the terminal)"},
		&cli.BoolFlag{Name: "rehearse", Usage: "make a copy that acts on nothing outside this machine, to try a backup while the site runs"},
		&cli.BoolFlag{Name: "take-over", Usage: "become the site even if its managers work: they give up their state; without --from, for an earlier recovery"},
		&cli.BoolFlag{Name: "alone", Usage: "make this the only manager, using its own store, when the others are permanently lost"},
		&cli.BoolFlag{Name: "force", Usage: "replace the existing store and keys; with --alone, proceed even if the other managers are running"},
		&cli.BoolFlag{Name: "without-disk", Usage: "give up a missing disk; use --from, or what --data-dir has now"},
		&cli.BoolFlag{Name: "accept-hardware", Usage: "confirm that this manager's disk was moved here, and not copied"},
		&cli.BoolFlag{Name: "stop-unknown", Usage: "after a recovery: let the next run stop the tasks here that the recovered store does not know"}),
		Description: "warren must be stopped. Containers, images and logs in --data-dir are left as they are: those that the backup lists are adopted.\n" +
			"From a backup target, volumes and images are restored, too: warrenctl help restore",
		Action: func(c *cli.Context) error {
			data, run, err := dirs(c)
			if err != nil {
				return err
			}
			r := membership.Recovery{DataDir: data, RunDir: run, From: c.String("from"), Force: c.Bool("force"), Alone: c.Bool("alone"), StopUnknown: c.Bool("stop-unknown")}
			r.WithoutDisk, r.AcceptHardware = c.Bool("without-disk"), c.Bool("accept-hardware")
			if r.Standing, err = readStanding(c); err != nil {
				return err
			}
			if term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stderr.Fd())) {
				r.Confirm = confirmLoss
			}
			site, err := readSiteFlags(c)
			if err != nil {
				return err
			}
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
			if restore.IsURL(r.From) || site.DryRun {
				site.Recovery = r
				return site.Run(c.Context)
			}
			return r.Run(c.Context)
		}}
}

func confirmLoss(ctx context.Context) bool {
	fmt.Fprint(os.Stderr, "This machine will act as the site, also towards its servers. To try a backup, use --rehearse.\n"+
		"Type yes if the site is lost: ")
	answer := make(chan bool, 1)
	go func() { answer <- readsYes() }()
	select {
	case yes := <-answer:
		return yes
	case <-ctx.Done():
		return false
	}
}

// readStanding returns what the user restores a backup for, or "".
func readStanding(c *cli.Context) (membership.Standing, error) {
	flag, standing := "take-over", membership.TakesOver
	others := []string{"alone", "stop-unknown", "accept-hardware"}
	switch {
	case c.Bool("rehearse"):
		flag, standing, others = "rehearse", membership.Rehearsal, append(others, "take-over", "keep-node")
	case !c.Bool(flag):
		return "", nil
	}
	if c.String("from") == "" {
		others = append(others, "without-disk")
	}
	for _, other := range others {
		if c.IsSet(other) {
			return "", usagef("--%s: cannot be used with --%s", flag, other)
		}
	}
	return standing, nil
}

// siteFlags are those for a recovery from a backup target.
func siteFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "credentials-file", Usage: "read the login for S3 or SFTP from this `FILE` (default: variables, and ~/.ssh)"},
		&cli.StringFlag{Name: "site", Usage: "recover this `SITE`, if the target has several"},
		&cli.StringFlag{Name: "at", Usage: "use no backup that is newer than this `TIME`, like 2026-01-02T15:04, or 2h for an age"},
		&cli.StringSliceFlag{Name: "keep-node", Usage: "the node `NAME` has survived, and keeps its volumes; may be repeated"},
		&cli.StringSliceFlag{Name: "lost-node", Usage: "the node `NAME` is gone, so its volumes come from the backups; may be repeated"},
		&cli.StringSliceFlag{Name: "skip", Usage: "do not restore this `PART`: images or volume/NAME; may be repeated"},
		&cli.BoolFlag{Name: "accept-loss", Usage: "go on although newer data than that of the chosen backups may still exist"},
		&cli.BoolFlag{Name: "dry-run", Usage: "only show what would be restored, and what would be given up"},
	}
}

func readSiteFlags(c *cli.Context) (r backups.SiteRecovery, err error) {
	for _, f := range siteFlags() {
		name := f.Names()[0]
		isForFile := name == "dry-run" && c.String("from") != ""
		if c.IsSet(name) && !restore.IsURL(c.String("from")) && !isForFile {
			return r, usagef("--%s: works only if --from is the URL or the existing directory of a backup target", name)
		}
	}
	if c.IsSet("at") {
		if err := r.SetTime(c.String("at"), time.Now()); err != nil {
			return r, usagef("--at %w", err)
		}
	}
	r.CredentialsFile = c.String("credentials-file")
	r.Site = c.String("site")
	r.KeepNodes = c.StringSlice("keep-node")
	r.LostNodes = c.StringSlice("lost-node")
	r.Skip = c.StringSlice("skip")
	r.AcceptLoss = c.Bool("accept-loss")
	r.DryRun = c.Bool("dry-run")
	r.VolumePool, err = readVolumePool(c)
	return r, err
}
