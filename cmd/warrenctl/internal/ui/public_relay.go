package ui

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// roundTimeout is how long a login or a logout waits for sites. It leaves half of loginTimeout to the relay.
const roundTimeout = loginTimeout / 2

// relayLogins are the logins at a relay, for all of its sites. A token is the person's key in base64. Everything else
// comes from the relay and the sites, and is verified with the public token of the relay.
type relayLogins struct {
	relay  relay.Token
	shares *shares
}

func newRelayLogins(ctx context.Context, publicToken string) (*relayLogins, error) {
	token, err := relay.ParseUserToken(publicToken)
	if err != nil || token.Kind != relay.SignOnToken {
		return nil, errors.New("the relay of the page is damaged; repeat warrenctl ui --publish HOST --sites")
	}
	return &relayLogins{relay: token, shares: newShares(ctx)}, nil
}

// asPerson returns the login for a key, and its client of the relay.
func (r *relayLogins) asPerson(key *ecdsa.PrivateKey) (*relaylogin.Login, *relay.Client, error) {
	login := relaylogin.InMemory(r.relay, key)
	relay, err := login.Relay()
	return login, relay, err
}

func tokenWithKey(key *ecdsa.PrivateKey) string {
	raw, _ := key.Bytes() // cannot fail for this curve
	return tokenEncoding.EncodeToString(raw)
}

func (r *relayLogins) redeem(ctx context.Context, secret string) (string, error) {
	invitation, own, err := relaylogin.ParseLinkToken(secret)
	if err != nil {
		return "", refusal{http.StatusBadRequest, "the link is incomplete, or was not made by warrenctl site invite --page"}
	}
	if invitation.Fingerprint != r.relay.Fingerprint { // its address is never used
		return "", refusal{http.StatusBadRequest, "the link is for another relay than this page"}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	login, relay, err := r.asPerson(key)
	if err != nil {
		return "", err
	}
	login.User, login.Secret = invitation.Name, own
	if err := login.Redeem(ctx, relay, invitation.Secret); err != nil {
		return "", asRefusal(err)
	}
	return tokenWithKey(key), nil
}

// asRefusal makes an answer of the relay a store.ErrForbidden, unless another attempt may succeed.
func asRefusal(err error) error {
	switch relay.ReasonOf(err) {
	case relay.Unauthenticated, relay.Forbidden, relay.Invalid:
		return fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	return err
}

func (r *relayLogins) provider(ctx context.Context) (*v1.SingleSignOn, error) {
	stranger, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	login, relay, err := r.asPerson(stranger)
	if err != nil {
		return nil, err
	}
	provider, err := login.Provider(ctx, relay)
	return provider, asRefusal(err)
}

// signOn keeps the ID token from the browser, since a copy of both could undo a logout.
func (r *relayLogins) signOn(ctx context.Context, key *ecdsa.PrivateKey, idToken string) (string, error) {
	login, relay, err := r.asPerson(key)
	if err != nil {
		return "", err
	}
	session, err := relay.SignOn(ctx, idToken, true)
	if err != nil {
		return "", asRefusal(err)
	}
	login.User, login.SignOn = session.Name, &relaylogin.SignOn{IDToken: idToken}
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	_, err = login.SignOnAtSites(ctx, relay) // the page of a site that has failed says so
	return tokenWithKey(key), err
}

// holder knows nobody, since a key alone proves nothing.
func (*relayLogins) holder(string) string { return "" }

// identify asks the relay who has a token.
func (r *relayLogins) identify(ctx context.Context, token string) (*relaylogin.Login, *relay.Client, error) {
	raw, _ := tokenEncoding.DecodeString(token) // what is left of a damaged text does not parse
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), raw)
	if err != nil {
		return nil, nil, errNoLogin
	}
	login, relay, err := r.asPerson(key)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	who, err := relay.Whoami(ctx)
	if errors.Is(asRefusal(err), store.ErrForbidden) {
		return nil, nil, errEnded
	}
	if login.User = who.Name; who.SignOn {
		login.SignOn = &relaylogin.SignOn{}
	}
	return login, relay, err
}

func (r *relayLogins) open(ctx context.Context, token string, s *server, end context.CancelCauseFunc) error {
	login, _, err := r.identify(ctx, token)
	if err != nil {
		return err
	}
	v := &visits{life: ctx, end: end, login: login, shares: r.shares, changed: s.changes.notify, bySite: map[string]*visit{}}
	s.user, s.program.Resolve = login.User, v.resolve
	s.fleet, err = site.NewPublishedFleet(ctx, login, v.site, v.endIfRevoked, v.changed)
	return err
}

// logout tells the sites first, since only the relay leads to them. One that is away keeps the key for its own port.
func (r *relayLogins) logout(ctx context.Context, token string) error {
	login, office, err := r.identify(ctx, token)
	if errors.Is(err, errEnded) || errors.Is(err, errNoLogin) {
		return nil
	}
	if err != nil {
		return err
	}
	round, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	_, _ = login.AtEachSite(round, office, func(name string) error {
		way, err := ctl.EndpointOfSite(round, login, name)
		if err != nil {
			return err
		}
		conn, err := client.DialAny(way.Servers, way.Options)
		if err != nil {
			return err
		}
		defer conn.Close()
		return conn.Membership.Logout(round)
	})
	if err := office.Logout(ctx); relay.ReasonOf(err) != relay.Unauthenticated {
		return err
	}
	return nil
}
