package relaylogin

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

// parallelVisits is how many sites a login visits at a time.
const parallelVisits = 16

// Redeem makes the key that of a user of the relay, with the secret of an invitation.
func (l *Login) Redeem(ctx context.Context, office *relay.Client, secret string) error {
	proof := l.Secret.Proof(l.User, l.Self().Key)
	_, err := office.Login(ctx, relay.LoginRequest{Secret: secret, Name: l.User, Proof: proof})
	return err
}

// Provider returns the identity provider that an administrator has signed.
func (l *Login) Provider(ctx context.Context, relay *relay.Client) (*v1.SingleSignOn, error) {
	signed, err := relay.Provider(ctx)
	if err != nil {
		return nil, err
	}
	key := fleet.PublicKey(signed.Key)
	if key.Fingerprint() != l.Signer {
		return nil, errors.New("the relay's single sign-on is not that of your token\n" +
			"try: warrenctl site login with a new token from an administrator")
	}
	return key.Provider(signed)
}

// AtEachSite calls visit for all the user's sites, several at a time. It returns the results by the name of the site.
func (l *Login) AtEachSite(ctx context.Context, relay *relay.Client, visit func(site string) error) (map[string]error, error) {
	sites, err := relay.Sites(ctx)
	if err != nil {
		return nil, err
	}
	failures := make([]error, len(sites))
	var visits errgroup.Group
	visits.SetLimit(parallelVisits)
	for i, site := range sites {
		visits.Go(func() error {
			if _, ok := l.Site(site.Name); !ok { // it becomes the name of a file
				return fmt.Errorf("the relay lists a site %q, which is not a valid name", site.Name)
			}
			failures[i] = visit(site.Name)
			return nil
		})
	}
	err = visits.Wait()
	results := map[string]error{}
	for i, site := range sites {
		results[site.Name] = failures[i]
	}
	return results, err
}

// SignOnAtSites logs in to all sites at once, since an ID token may expire within minutes.
func (l *Login) SignOnAtSites(ctx context.Context, relay *relay.Client) (map[string]error, error) {
	return l.AtEachSite(ctx, relay, func(site string) error {
		if _, err := l.FirstVisit(ctx, relay, site); err != nil {
			return errors.Join(err, l.Forget(site)) // so that the next command there tries again
		}
		return nil
	})
}
