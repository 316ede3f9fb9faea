package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"sync/atomic"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
)

// SiteRoute leads to a site behind a relay.
type SiteRoute struct {
	Name  string
	Relay *relay.Client
	Login *relaylogin.Login
	// conn is the latest connection, if the relay has chosen its manager.
	conn atomic.Pointer[net.Conn]
}

// toAnyManager returns options whose connections lead to the manager that the relay prefers.
func (r *SiteRoute) toAnyManager(o client.Options) client.Options {
	o = o.Through(r.Relay, r.Name, "")
	dial := o.Dial
	o.Dial = func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx)
		if err == nil {
			r.conn.Store(&conn)
		}
		return conn, err
	}
	return o
}

// LeaveCutOffManager is for a watch that has got a stale answer. Behind a relay, it closes the connection if the next
// one would lead to a manager with a majority. Elsewhere the client knows the managers, and chooses by itself.
func (p *Program) LeaveCutOffManager(ctx context.Context) {
	t := p.userEndpoint
	if t == nil || t.Site == nil {
		return
	}
	conn := t.Site.conn.Load()
	if conn == nil {
		return
	}
	site, err := t.Site.Relay.Site(ctx, t.Site.Name)
	if err == nil && len(site.Links) > 1 && site.Links[0].Quorum {
		_ = (*conn).Close()
	}
}

// RelayLogin returns the user's login at a relay, which may not exist yet.
func (p *Program) RelayLogin(a ClientFlags) (*relaylogin.Login, error) {
	path, err := p.ConfigPath(a)
	if err != nil {
		return nil, err
	}
	return relaylogin.Load(path)
}

// Relay returns the user's login at a relay, which has to exist, and a client for that relay.
func (p *Program) Relay(a ClientFlags) (*relaylogin.Login, *relay.Client, error) {
	login, err := p.RelayLogin(a)
	if err != nil {
		return nil, nil, err
	}
	if !login.Exists() {
		return nil, nil, WithHint(Usagef("you are not logged in to a relay"), "warrenctl site login TOKEN")
	}
	relay, err := login.Relay()
	return login, relay, err
}

// siteEndpoint resolves a name that is not in the file of contexts.
func (p *Program) siteEndpoint(a ClientFlags, name string, noContext error) (Endpoint, error) {
	login, err := p.RelayLogin(a)
	if err != nil {
		return Endpoint{}, err
	}
	site, ok := login.Site(name)
	if !ok {
		return Endpoint{}, noContext
	}
	if a.Keys != "" {
		return Endpoint{}, errKeysAndContext
	}
	t, err := EndpointOfSite(cmp.Or(p.Context, context.Background()), login, site)
	if relay.ReasonOf(err) == relay.NotFound {
		return Endpoint{}, WithHint(Usagef("there is no context %q, and %v", name, err),
			"warrenctl site list; warrenctl config get-contexts")
	}
	if err != nil {
		return t, err
	}
	t.Context = name
	switch {
	case !a.ServerSet, a.Server == t.Servers[0]:
	case strings.Contains(a.Server, ":"): // on site, or through a VPN
		t.Servers, t.Options = []string{a.Server}, client.Options{TLS: t.Options.TLS}
	default:
		t.Options = t.Options.Through(t.Site.Relay, site, a.Server)
	}
	return t, nil
}

// EndpointOfSite returns the way through the relay to any manager of a site. At the first visit it logs in.
func EndpointOfSite(ctx context.Context, login *relaylogin.Login, site string) (Endpoint, error) {
	relay, err := login.Relay()
	if err != nil {
		return Endpoint{}, err
	}
	credentials, err := login.Credentials(site)
	if errors.Is(err, fs.ErrNotExist) {
		credentials, err = login.FirstVisit(ctx, relay, site)
	}
	if err != nil {
		return Endpoint{}, err
	}
	t := Endpoint{Servers: []string{relaylogin.Prefix + site}, Context: relaylogin.Prefix + site}
	t.Site = &SiteRoute{Name: site, Relay: relay, Login: login}
	if t.User, err = credentials.Open(); err != nil {
		return t, WithHint(fmt.Errorf("certificate for site %s: %w", site, err), "%s", forgetHint(site))
	}
	t.Options = t.Site.toAnyManager(client.Options{TLS: t.User.TLS()})
	return t, nil
}

// LockOutFlag returns the flag with which a user insists on closing the way through a relay.
func LockOutFlag() cli.Flag {
	return &cli.BoolFlag{
		Name: "yes", Usage: "do it although it locks you out of a site behind a relay",
		Action: func(c *cli.Context, yes bool) error {
			if yes {
				c.Context = client.AllowLockOut(c.Context)
			}
			return nil
		},
	}
}

func forgetHint(site string) string {
	return "warrenctl config delete-context " + relaylogin.Prefix + site + ", and this command again"
}

// siteHint returns the next step for a failure on the way to a site, where the hints about nodes would mislead.
func (p *Program) siteHint(err error) string {
	switch relay.ReasonOf(err) {
	case relay.Unreachable:
		return "check your network and warren relay; if it has moved: warrenctl site login --address HOST:PORT"
	case relay.Unauthenticated:
		return "warrenctl site login TOKEN, with a token from an administrator: warrenctl site invite NAME"
	case relay.Pending:
		return "warren run --relay-token TOKEN at the site, or warrenctl site connect TOKEN"
	case relay.Silent:
		return "check the power and the network of the site; see warrenctl site list"
	case relay.NotFound:
		if p.userEndpoint != nil {
			return "the site or your grant was revoked after your last visit; see warrenctl site add and site grant"
		}
		return "warrenctl site list"
	}
	t := p.userEndpoint
	switch {
	case t == nil || t.Site == nil:
		return ""
	case errors.Is(err, client.ErrCertificate):
		return "if the site was installed again or has a new authority: " + forgetHint(t.Site.Name)
	case errors.Is(err, client.ErrUnavailable):
		return "warrenctl site list"
	}
	return ""
}

// SiteHasLeader reports whether any manager of a site behind a relay has a majority. It is false for other clusters.
func (p *Program) SiteHasLeader(ctx context.Context) bool {
	t := p.userEndpoint
	if t == nil || t.Site == nil {
		return false
	}
	site, _ := t.Site.Relay.Site(ctx, t.Site.Name) // without the relay, no other manager is in reach
	answers := make(chan error, len(site.Links))
	for _, link := range site.Links {
		go func() {
			s, err := client.Dial(t.Servers[0], t.Options.Through(t.Site.Relay, t.Site.Name, link.Node))
			if err == nil {
				defer s.Close()
				_, err = s.Membership.Managers(ctx, true)
			}
			answers <- err
		}()
	}
	for range site.Links {
		if <-answers == nil {
			return true
		}
	}
	return false
}
