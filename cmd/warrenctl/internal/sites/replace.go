package sites

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/manifest/textfile"
)

func replaceCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "replace", Usage: "make a waiting box the successor of a site, and restore it from its backups",
		ArgsUsage: "SITE BOX --from URL", Description: boxHelp, Action: action(p, (*office).replace),
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "from", Usage: "`URL` of the site's backup target, as the box reaches it"},
			&cli.StringFlag{Name: "credentials-file", Usage: "give the box the login for S3 or SFTP in this `FILE` (default: variables)"},
			ctl.PassphraseFlag(),
			&cli.StringFlag{Name: "unlock-key-file", Usage: "`FILE` with the unlock key, if the site's managers start locked"},
			&cli.StringFlag{Name: "at", Usage: "use no backup that is newer than this `TIME`, like 2026-01-02T15:04, or 2h for an age"},
			&cli.StringFlag{Name: "site", Usage: "use the backups of this `CLUSTER@EPOCH`, if the target has several"},
			&cli.StringSliceFlag{Name: "keep-node", Usage: "the node `NAME` has survived, and keeps its volumes; can be repeated"},
			&cli.StringSliceFlag{Name: "lost-node", Usage: "the node `NAME` is gone, so its volumes come from the backups; can be repeated"},
			&cli.StringSliceFlag{Name: "skip", Usage: "do not restore this `PART`: images or volume/NAME; can be repeated"},
			&cli.BoolFlag{Name: "force", Usage: "replace a site that is connected; what it has written since its backup is lost"},
			&cli.BoolFlag{Name: "accept-loss", Usage: "go on although newer data than that of the chosen backups may still exist"},
			&cli.BoolFlag{Name: "dry-run", Usage: "only show what would be restored, and what would be given up"},
			&cli.BoolFlag{Name: "dismiss", Usage: "with only SITE: end the notice that its replaced box has returned"},
			ctl.TimeoutFlag(ctl.SinceProgress),
		},
	}
}

func (o *office) replace(c *cli.Context) error {
	if c.Bool("dismiss") {
		return o.dismissReturnedBoxes(c)
	}
	if c.NArg() != 2 || c.String("from") == "" {
		return usageError(c)
	}
	a := fleet.Approval{Action: relay.ReplaceSite, Site: c.Args().Get(0)}
	if err := checkSiteName(a.Site); err != nil {
		return err
	}
	if err := o.checkAdmin(c.Context); err != nil { // before the user is asked for a passphrase
		return err
	}
	site, err := o.relay.Site(c.Context, a.Site)
	if err != nil {
		return err
	}
	box, err := o.findSuccessor(c.Context, c.Args().Get(1))
	if err != nil {
		return err
	}
	if err := checkSuccessorRelease(box); err != nil {
		return err
	}
	if c.Bool("dry-run") {
		return o.dryRunReplacement(c, site, box, a)
	}
	isNeeded, err := o.needsApproval(box, a)
	if isNeeded && err == nil {
		if err = o.completeSuccessor(c, site, &a); err == nil {
			o.warnOfOldBox(box, site)
			err = o.send(c, box, a, nil)
		}
	}
	if err != nil {
		return err
	}
	s, err := o.complete(c, box, a.Site, "restored and connected")
	if err != nil {
		return err
	}
	return errors.Join(o.warnOfMissingUsers(c, s, site), s.Close())
}

// checkSuccessorRelease refuses a box that might not stop before it gives up data, and whose site this program could not
// work with.
func checkSuccessorRelease(box relay.Box) error {
	if !meta.IsOlder(box.Release, meta.LastRelease) {
		return nil
	}
	return ctl.WithHint(fmt.Errorf("box %s has release %s, and this warrenctl needs %s or later", box.Code, box.Release,
		meta.LastRelease), "a box with a newer image, or the warrenctl of that release")
}

// checkDead refuses to replace a site that is connected, unless the user insists.
func checkDead(c *cli.Context, site relay.Site) error {
	state := fleet.StatusOf(site).State
	if isAlive := state != fleet.Silent && state != fleet.Pending; isAlive && !c.Bool("force") {
		return ctl.WithHint(fmt.Errorf("a manager of site %s is connected, and has newer data than its backups", site.Name),
			"warrenctl help dead-machine; to swap a box that works, stop its services, run backup run, and add --force")
	}
	return nil
}

func (o *office) completeSuccessor(c *cli.Context, site relay.Site, a *fleet.Approval) error {
	if err := checkDead(c, site); err != nil {
		return err
	}
	if err := o.readRestoreFlags(c, a); err != nil {
		return err
	}
	if err := o.checkPlan(c.Context, *a); err != nil {
		return err
	}
	members, err := o.members(c.Context)
	if err != nil {
		return err
	}
	isRevokedHere := func(m fleet.Member) bool {
		return m.Name != o.login.User && site.Access[m.Name] != relay.Granted
	}
	a.Login = o.login.Secret.Enroll(a.Site, slices.DeleteFunc(members, isRevokedHere)).Encode()
	return nil
}

// warnOfOldBox only warns, since the backup may have nothing that the box's release lacks.
func (o *office) warnOfOldBox(box relay.Box, site relay.Site) {
	for _, release := range fleet.StatusOf(site).Releases {
		if meta.IsOlder(box.Release, release) {
			o.Note("warning: the box has release %s, and the site had %s; if it cannot read the backup, "+
				"send a box with a newer image", box.Release, release)
			return
		}
	}
}

func (o *office) readRestoreFlags(c *cli.Context, a *fleet.Approval) (err error) {
	r := &a.Restore
	r.From, r.Site = c.String("from"), c.String("site")
	r.KeepNodes, r.LostNodes, r.Skip = c.StringSlice("keep-node"), c.StringSlice("lost-node"), c.StringSlice("skip")
	r.AcceptLoss = c.Bool("accept-loss")
	if c.IsSet("at") {
		var choice restore.Choice
		if err := choice.SetTime(c.String("at"), o.Now()); err != nil {
			return ctl.Usagef("--at %v", err)
		}
		r.At = choice.At
	}
	if !strings.Contains(r.From, "://") && !strings.HasPrefix(r.From, "/") {
		return ctl.Usagef("--from %q: write the URL of a backup target, or the absolute path of a directory on the box", r.From)
	}
	if r.Credentials, err = target.CredentialsForBox(r.From, c.String("credentials-file")); err != nil {
		return ctl.Usagef("--from: %v", err)
	}
	if file := c.String("unlock-key-file"); file != "" {
		text, err := textfile.Read(file)
		if err == nil {
			_, err = encryption.ParseUnlockKey(string(text))
		}
		if err != nil {
			return ctl.Usagef("--unlock-key-file %s: %v", file, err)
		}
		r.UnlockKey = string(text)
	}
	passphrases, err := encryption.Passphrases(c.String("passphrase-file"), o.Getenv)
	if err != nil {
		return ctl.PassphraseError(err)
	}
	for _, passphrase := range passphrases {
		r.Passphrases = append(r.Passphrases, []byte(passphrase))
	}
	return nil
}

// warnOfMissingUsers names the colleagues whose grant is newer than the backup. The relay does not know their roles.
func (o *office) warnOfMissingUsers(c *cli.Context, s *client.Store, site relay.Site) error {
	users, _, err := s.Only(v1.UserKind.Name).List(c.Context)
	if err != nil {
		return fmt.Errorf("the site is restored, but its users cannot be checked: %w", err)
	}
	for _, name := range meta.SortedKeys(site.Access) {
		isUser := func(u meta.Object) bool { return slices.Contains(fleet.UserNames(name), u.Meta().Name) }
		if site.Access[name] == relay.Granted && !slices.ContainsFunc(users, isUser) {
			o.Note("warning: the backup is older than the grant for %s; repeat it: warrenctl site grant %[1]s ROLE %s",
				name, site.Name)
		}
	}
	return nil
}
