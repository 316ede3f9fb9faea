package enrollment

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/backups"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/cluster/membership"
)

// install makes one attempt to put a node into the data directory.
func (b *Box) install(ctx context.Context, a fleet.Approval) error {
	if a.Restore.DryRun {
		return b.dryRun(ctx, a)
	}
	switch a.Action {
	case relay.FoundSite:
		return membership.Identity{Name: a.Node}.Save(b.DataDir)
	case relay.JoinSite:
		return b.join(ctx, a)
	case relay.ReplaceSite:
		return b.recovery(a).Run(ctx)
	}
	return fmt.Errorf("release %s cannot carry out an approval to %s", b.Version, a.Action)
}

func (b *Box) join(ctx context.Context, a fleet.Approval) error {
	var all []error
	for _, manager := range a.Join.Managers {
		err := b.Join(ctx, a.Node, manager, a.Join.Token)
		if err == nil {
			return nil
		}
		all = append(all, fmt.Errorf("join %s: %w", manager, err))
	}
	return errors.Join(all...)
}

func (b *Box) recovery(a fleet.Approval) backups.SiteRecovery {
	from := a.Restore
	r := backups.SiteRecovery{
		// Force only overlooks File: a box with a node waits for no approval.
		Recovery: membership.Recovery{DataDir: b.DataDir, RunDir: b.RunDir, From: from.From, Force: true, Progress: b.progress},
		Options:  from.Options(), DryRun: from.DryRun,
		Credentials: from.Credentials, Succeed: true, UnlockKey: from.UnlockKey, VolumePool: b.VolumePool,
		CheckState: func(objects []meta.Object) error {
			return restore.CheckSite(objects, a.Site, b.token.Fingerprint, from.Site != "")
		},
	}
	if r.Credentials == nil {
		r.Credentials = map[string][]byte{} // nothing from the environment of this process
	}
	r.Passphrases = from.PassphraseTexts()
	return r
}

// dryRun reports the plan of a replacement once, and returns when the approval is gone.
func (b *Box) dryRun(ctx context.Context, a fleet.Approval) error {
	err := b.recovery(a).Run(ctx)
	if ctx.Err() == nil {
		b.progress.update(func(p *fleet.Progress) {
			p.Step = fleet.DryRunEnded
			if err != nil {
				p.Error = "a dry run of site replace has failed: " + err.Error()
			}
		})
	}
	<-ctx.Done()
	return ctx.Err()
}

// DefaultListen is where an enrolled box listens unless it is told otherwise, so that others can join it later.
const DefaultListen = ":7070"

// setDefaultListen comes after a recovery, which takes over the port of the machine that it replaces.
func (b *Box) setDefaultListen() error {
	id, err := membership.ReadIdentity(b.DataDir)
	if err != nil || id.Listen != "" {
		return err
	}
	id.Listen = DefaultListen
	return id.Save(b.DataDir)
}
