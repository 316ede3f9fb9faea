// Package upgrades has the verb cluster upgrade, and what other verbs show of an Upgrade.
package upgrades

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

var key = meta.Key{Kind: v1.UpgradeKind.Name, Name: v1.UpgradeName}

const ref = "upgrade/" + v1.UpgradeName

// Command returns the verb cluster upgrade.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "upgrade", Usage: "upgrade Warren on all nodes, or show how far that is", ArgsUsage: "[FILE|VERSION]",
		Description: "FILE is a signed release. The cluster continues if you interrupt this command.\n" +
			"Another version replaces an unconfirmed upgrade; if it fails, nodes go back to the last confirmed one.\n" +
			"Exit code 0 means that all nodes that are up are done, 3 that the release has failed or is refused,\n" +
			"and 4 a timeout. See warrenctl help self-upgrade.",
		Flags: append(specFlags(),
			images.FromFlag("send only the differences from the earlier release in this `FILE`, if the node has it"),
			&cli.BoolFlag{Name: "rollback", Usage: "take all nodes back from an upgrade that is not confirmed"},
			&cli.BoolFlag{Name: "confirm", Usage: "give up the way back, and turn on the features of the new release"},
			&cli.BoolFlag{Name: "retry", Usage: "try again after a failure or a rollback"},
			&cli.BoolFlag{Name: "no-wait", Usage: "do not wait for the nodes"},
			&cli.DurationFlag{Name: "timeout", Usage: ctl.InTotal, DefaultText: "no limit"}),
		Action: p.Action(run),
	}
}

func run(p *ctl.Program, c *cli.Context) error {
	requests := slices.DeleteFunc([]string{"rollback", "confirm", "retry"}, func(f string) bool { return !c.Bool(f) })
	declares := c.Args().Present() || slices.ContainsFunc(specFlags(), func(f cli.Flag) bool {
		return c.IsSet(f.Names()[0])
	})
	switch {
	case c.Args().Len() > 1:
		return ctl.Usagef("name one release file or version")
	case c.IsSet("from") && (!c.Args().Present() || isVersion(c.Args().First())):
		return ctl.WithHint(ctl.Usagef("--from needs the file of the new release"), "warrenctl cluster upgrade FILE --from EARLIER-FILE")
	case len(requests) > 1:
		return ctl.Usagef("use either --%s or --%s", requests[0], requests[1])
	case c.Bool("pause") && c.Bool("resume"):
		return ctl.Usagef("use either --pause or --resume")
	case len(requests) > 0 && declares:
		return ctl.Usagef("--%s is about the upgrade as it is declared; omit the release and its settings", requests[0])
	case c.IsSet("timeout") && c.Duration("timeout") <= 0:
		return ctl.Usagef("--timeout %s is not positive; use 30m or 2h, or --no-wait", c.Duration("timeout"))
	case declares:
		return declare(p, c)
	}
	s, err := p.Client(c)
	switch {
	case err != nil:
		return err
	case c.Bool("rollback"):
		return request(p, c, s, requestRollback, rolledBack)
	case c.Bool("confirm"):
		return request(p, c, s, requestConfirmation, confirmed)
	case c.Bool("retry"):
		return request(p, c, s, requestRetry, upgraded)
	}
	return printState(store.WithMajority(c.Context, false), p, s)
}

func notDeclared() error {
	return ctl.WithHint(errors.New("no upgrade is declared"), "warrenctl cluster upgrade FILE")
}

// request asks for a step. It only annotates, so that the source of the Upgrade has nothing to revert.
func request(p *ctl.Program, c *cli.Context, s *client.Store, annotate func(*v1.Upgrade) error, g goal) error {
	var version string
	_, _, err := resource.ModifySilently(c.Context, s, []meta.Key{key}, func(o meta.Object) (string, error) {
		u := o.(*v1.Upgrade)
		if !health.IsUpgradeObserved(u) {
			return "", ctl.WithHint(errors.New("the leader has not processed the last change of the upgrade yet"),
				"the same command again in a moment")
		}
		version = u.Spec.Version
		return "", annotate(u)
	})
	switch {
	case errors.Is(err, store.ErrNotFound):
		return notDeclared()
	case err != nil:
		return err
	case c.Bool("no-wait"):
		p.Printf("%s has the request\n", ref)
		return nil
	}
	return await(c.Context, p, s, version, g, timeoutOf(c))
}

func requestRollback(u *v1.Upgrade) error {
	if u.Status.Phase == v1.UpgradeConfirmed {
		return ctl.WithHint(fmt.Errorf("the upgrade to %s is confirmed, so the nodes cannot go back", u.Spec.Version),
			"a newer release, or warrenctl help upgrade")
	}
	u.Metadata.Annotate(v1.AnnotationUpgradeRollback, u.Status.Attempt)
	return nil
}

func requestConfirmation(u *v1.Upgrade) error {
	if phase := u.Status.Phase; phase != v1.UpgradeUnconfirmed && phase != v1.UpgradeConfirmed {
		return ctl.WithHint(fmt.Errorf("cannot confirm before the nodes run %s: the phase is %s", u.Spec.Version, phase),
			"%s", resource.WhyHint(key))
	}
	u.Metadata.Annotate(v1.AnnotationUpgradeConfirm, u.Status.Attempt)
	return nil
}

func requestRetry(u *v1.Upgrade) error {
	if health.IsUpgradeStopped(u) { // otherwise the request would lie in wait for a failure
		u.Metadata.Annotate(v1.AnnotationUpgradeRetry, u.Status.Attempt)
	}
	return nil
}

// current returns the Upgrade, or nil.
func current(ctx context.Context, s store.Store) (*v1.Upgrade, error) {
	o, err := s.Get(ctx, key)
	if errors.Is(err, store.ErrNotFound) {
		err = nil
	}
	u, _ := o.(*v1.Upgrade)
	return u, err
}
