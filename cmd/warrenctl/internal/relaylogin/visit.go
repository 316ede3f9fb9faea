package relaylogin

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// FirstVisit verifies the authority of a site, gets a certificate from it, and stores both.
func (l *Login) FirstVisit(ctx context.Context, relay *relay.Client, site string) (pki.Credentials, error) {
	authority, manager, err := l.authorityOf(ctx, relay, site)
	if err != nil {
		return pki.Credentials{}, err
	}
	request := pki.NewKeyRequest(l.User, authority, l.key)
	csr, err := request.CSR()
	if err != nil {
		return pki.Credentials{}, err
	}
	s, err := client.Dial(Prefix+site, client.Options{TLS: request.TLS()}.Through(relay, site, manager))
	if err != nil {
		return pki.Credentials{}, err
	}
	defer s.Close()
	for _, name := range fleet.UserNames(l.User) {
		params := rpc.LoginParams{User: name, CSR: csr}
		if l.SignOn != nil {
			params.IDToken, params.Browser = l.SignOn.IDToken, l.memory != nil
		}
		result, err := client.CallWithToken(ctx, func(ctx context.Context) (rpc.LoginResult, error) {
			return s.Membership.Login(ctx, params)
		})
		if errors.Is(err, store.ErrForbidden) && params.IDToken == "" {
			continue
		}
		if err != nil {
			return pki.Credentials{}, err
		}
		credentials, err := request.Credentials(result.Certificate)
		if err != nil {
			return pki.Credentials{}, err
		}
		return credentials, l.SetCredentials(site, credentials)
	}
	if l.SignOn != nil {
		return pki.Credentials{}, fmt.Errorf("%w: your single sign-on has not reached site %s, or has ended there; "+
			"log out, and log in again", store.ErrForbidden, site)
	}
	return pki.Credentials{}, fmt.Errorf("%w: site %s has no user %s with your key\n"+
		"try: ask an administrator for: warrenctl site grant %[3]s viewer %[2]s", store.ErrForbidden, site, l.User)
}

func (l *Login) vouchingCommand(site string) string {
	if l.SignOn != nil {
		return "warrenctl site invite --sso " + site
	}
	return "warrenctl site grant " + l.User + " ROLE " + site
}

// authorityOf returns the authority that a site vouches for. If some managers do not vouch, as when they are locked,
// it also names one that does. Otherwise the relay chooses, and skips those that have just died.
func (l *Login) authorityOf(ctx context.Context, r *relay.Client, name string) (authority, manager string, err error) {
	site, err := r.Site(ctx, name)
	if err != nil {
		return "", "", err
	}
	if len(site.Links) == 0 {
		conn, err := r.Dial(ctx, name, "") // for the same error as at later visits
		if err != nil {
			return "", "", err
		}
		_ = conn.Close()
	}
	if l.Signer != "" {
		key := fleet.PublicKey(site.SignedAuthority.Key)
		if key.Fingerprint() != l.Signer || !key.Proves(name, site.SignedAuthority) {
			return "", "", fmt.Errorf("no administrator has vouched for site %s\ntry: ask one to repeat %s", name, l.vouchingCommand(name))
		}
		return site.SignedAuthority.Authority, "", nil
	}
	valid, invalid := 0, 0
	for _, link := range site.Links {
		switch voucher := fleet.ParseSummary(link.Summary).Voucher; {
		case l.Secret.Verify(name, voucher):
			if valid == 0 {
				authority, manager = voucher.Authority, link.Node
			}
			valid++
		case voucher != fleet.Voucher{}:
			invalid++
		}
	}
	switch {
	case valid > 0 && valid == len(site.Links):
		return authority, "", nil
	case valid > 0:
		return authority, manager, nil
	case invalid > 0:
		return "", "", fmt.Errorf("site %s cannot prove that its token came from you or a colleague\n"+
			"try: warrenctl site login with an invitation from the user who added the site", name)
	}
	return "", "", fmt.Errorf("site %s cannot accept a first login now: its managers are starting or locked\n"+
		"try: again in a moment; a colleague who has used the site before can unlock it", name)
}
