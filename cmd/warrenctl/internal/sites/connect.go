package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func connectCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "connect", Usage: "connect a running cluster to a relay", ArgsUsage: "TOKEN|-",
		Description: "The token comes from warrenctl site add. This also creates the users that it names, and waits for\n" +
			"the first link. To disconnect: warrenctl delete relay warren",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "address", Usage: "reach the relay at this `HOST:PORT`; needs no token if it has moved"},
			&cli.BoolFlag{Name: "replace", Usage: "do it although the cluster is another site, or has another relay"},
			ctl.TimeoutFlag(ctl.InTotal),
		},
		Action: p.Action(connect),
	}
}

func connect(p *ctl.Program, c *cli.Context) (err error) {
	var token relay.Token
	hasToken := c.NArg() > 0 || c.String("address") == ""
	if hasToken {
		if token, err = readToken(p, c, fleet.ParseSiteToken); err != nil {
			return err
		}
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	key := meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName}
	o, err := s.Get(c.Context, key)
	isFirst := hasToken && errors.Is(err, store.ErrNotFound)
	if err != nil && !isFirst {
		return ctl.ObjectError(key, err)
	}
	relay, _ := o.(*v1.Relay)
	var ops []store.Op
	switch {
	case !hasToken:
	case !isFirst && relay.Spec.TokenID == token.ID(): // its users may have been removed since
	case !isFirst && !isSameSite(relay, token) && !c.Bool("replace"):
		return ctl.WithHint(fmt.Errorf("this cluster is the site %s of the relay at %s", relay.Spec.Site, relay.Spec.Address),
			"another --context, or --replace")
	default:
		relay = token.Object()
		if ops, err = fleet.TokenOps(c.Context, s, token); err != nil {
			return err
		}
	}
	relay.Spec.Address = cmp.Or(c.String("address"), relay.Spec.Address)
	ops = append(ops, store.Op{Verb: store.Put, Key: key, Object: relay, Guard: store.Any})
	if _, err := s.Commit(c.Context, ops...); err != nil {
		return err
	}
	return awaitLink(p, c, s)
}

func isSameSite(r *v1.Relay, t relay.Token) bool {
	return r.Spec.Site == t.Name && r.Spec.Fingerprint == t.Fingerprint
}

func awaitLink(p *ctl.Program, c *cli.Context, s *client.Store) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	var relay *v1.Relay
	update := func(_ meta.Key, o meta.Object) { relay, _ = o.(*v1.Relay) }
	var connected v1.RelayLink
	noted := map[string]bool{}
	check := func() error {
		if relay == nil {
			return errors.New("relay/warren was deleted")
		}
		for _, link := range relay.Status.Links {
			switch {
			case link.ObservedGeneration != relay.Metadata.Generation:
			case link.State == v1.RelayRefused:
				return errors.New(link.Message)
			case link.State == v1.RelayConnected:
				connected = link
				return resource.ErrDone
			case !noted[link.Message]:
				noted[link.Message] = true
				p.Note("%s: %s", link.Node, link.Message)
			}
		}
		return nil
	}
	err := resource.WatchState(p, ctx, s.Only(v1.RelayKind.Name), update, check)
	// If this command came through the relay, it has just cut its own connection.
	for client.IsUnreachable(err) && ctl.Sleep(ctx, resource.RetryInterval) == nil {
		err = resource.WatchState(p, ctx, s.Only(v1.RelayKind.Name), update, check)
	}
	switch {
	case errors.Is(err, resource.ErrDone) && connected.Message != "": // as before a move of the relay
		p.Printf("site/%s has stored the address %s, and is still connected by the former one\n",
			relay.Spec.Site, relay.Spec.Address)
		p.Note("warning: manager %s %s", connected.Node, connected.Message)
		return nil
	case errors.Is(err, resource.ErrDone):
		p.Printf("site/%s is connected to the relay at %s\n", relay.Spec.Site, relay.Spec.Address)
		return nil
	case ctl.TimedOut(c.Context, ctx, err):
		err = fmt.Errorf("not connected after %s; the managers keep trying", c.Duration("timeout"))
		return &ctl.ExitError{Err: err, Code: ctl.CodeTimeout, Hint: "warrenctl why relay/warren"}
	}
	return err
}
