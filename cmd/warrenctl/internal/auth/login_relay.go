package auth

import (
	"cmp"
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/relay"
)

// SignOnAtRelay logs in to a relay and its sites by single sign-on. Without a token, it repeats the last such login.
func SignOnAtRelay(p *ctl.Program, c *cli.Context, token *relay.Token) error {
	login, err := p.RelayLogin(p.ReadClientFlags(c))
	switch {
	case err != nil:
		return err
	case token == nil && login.SignOn == nil:
		return errNoLogin
	case token == nil:
	case login.Exists() && login.SignOn == nil:
		return ctl.WithHint(ctl.Usagef("you are logged in as %s already", login.User), "--config with another file")
	case login.Exists() && token.Fingerprint != login.Fingerprint && !c.Bool("replace"):
		return ctl.WithHint(ctl.Usagef("you are logged in to another relay, at %s", login.Address),
			"--config with another file, or --replace")
	default:
		if err := login.EnsureKey(); err != nil {
			return err
		}
		login.Address, login.Fingerprint = cmp.Or(c.String("address"), token.Address), token.Fingerprint
		login.Signer, login.SignOn = token.Secret, &relaylogin.SignOn{}
	}
	relay, err := login.Relay()
	if err != nil {
		return err
	}
	provider, err := login.Provider(c.Context, relay)
	if err != nil {
		return err
	}
	if login.SignOn.IDToken, err = getIDToken(p, c, provider, login.Self().Key); err != nil {
		return err
	}
	session, err := relay.SignOn(c.Context, login.SignOn.IDToken, false)
	if err != nil {
		return err
	}
	login.User = session.Name
	if err := login.Save(); err != nil {
		return err
	}
	p.Printf("logged in to the relay at %s as %s until %s\n", login.Address, login.User, session.Expires.UTC().Format(time.RFC3339))
	return visitSites(p, c, login, relay)
}

func visitSites(p *ctl.Program, c *cli.Context, login *relaylogin.Login, relay *relay.Client) error {
	results, err := login.SignOnAtSites(c.Context, relay)
	if err != nil {
		return err
	}
	reached := 0
	for _, site := range meta.SortedKeys(results) {
		if results[site] == nil {
			reached++
		} else {
			p.Note("warning: not logged in to site/%s: %s", site, results[site])
		}
	}
	if reached == 0 {
		return errors.New("no site has accepted the login")
	}
	p.Printf("logged in to %d of %d sites; see warrenctl site list\n", reached, len(results))
	return nil
}
