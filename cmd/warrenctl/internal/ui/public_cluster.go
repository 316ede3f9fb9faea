package ui

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"net/http"
	"strings"

	"google.golang.org/grpc/metadata"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// clusterSite is the name of the cluster in the addresses of a published page.
const clusterSite = "cluster"

// clusterLogins are the logins of one cluster. A token is CERTIFICATE.KEY, both in base64.
type clusterLogins struct {
	host      string
	servers   []string
	authority string
	shares    *shares
}

func newClusterLogins(ctx context.Context, config publicConfig) *clusterLogins {
	return &clusterLogins{host: config.Hosts[0], servers: config.Servers, authority: config.Authority, shares: newShares(ctx)}
}

// browserKey is the content of a token.
type browserKey struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

var tokenEncoding = base64.RawURLEncoding

func (k browserKey) token() string {
	key, _ := k.key.Bytes() // cannot fail for this curve
	return tokenEncoding.EncodeToString(k.certificate.Raw) + "." + tokenEncoding.EncodeToString(key)
}

func parseBrowserKey(token string) (k browserKey, _ error) {
	first, second, _ := strings.Cut(token, ".")
	// What is left of a damaged text does not parse.
	certificate, _ := tokenEncoding.DecodeString(first)
	key, _ := tokenEncoding.DecodeString(second)
	var errs [2]error
	k.certificate, errs[0] = x509.ParseCertificate(certificate)
	k.key, errs[1] = ecdsa.ParseRawPrivateKey(elliptic.P256(), key)
	if errors.Join(errs[:]...) != nil || !k.key.PublicKey.Equal(k.certificate.PublicKey) {
		return k, errNoLogin
	}
	return k, nil
}

// endpoint returns the way to the managers with a browser's key.
func (c *clusterLogins) endpoint(k browserKey) (ctl.Endpoint, error) {
	key, _ := x509.MarshalECPrivateKey(k.key) // cannot fail for this curve
	encode := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	user, err := pki.Credentials{CA: c.authority, Certificate: encode("CERTIFICATE", k.certificate.Raw), Key: encode("EC PRIVATE KEY", key)}.Open()
	if err != nil {
		return ctl.Endpoint{}, err
	}
	return ctl.Endpoint{Servers: c.servers, Options: client.Options{TLS: user.TLS()}}, nil
}

// asStranger makes a call that needs no certificate.
func asStranger[T any](ctx context.Context, c *clusterLogins, call func(context.Context, client.Membership) (T, error)) (none T, _ error) {
	pin := pki.Credentials{CA: c.authority}.Pin()
	conn, err := client.DialAny(c.servers, client.Options{TLS: pki.NewKeyRequest("", pin, nil).TLS()})
	if err != nil {
		return none, err
	}
	defer conn.Close()
	return client.CallWithToken(ctx, func(ctx context.Context) (T, error) { return call(ctx, conn.Membership) })
}

// certify gets a certificate for a key.
func (c *clusterLogins) certify(ctx context.Context, key *ecdsa.PrivateKey, params rpc.LoginParams) (k browserKey, err error) {
	params.Browser = true
	if params.CSR, err = pki.NewKeyRequest("user", "", key).CSR(); err != nil {
		return k, err
	}
	in, err := asStranger(ctx, c, func(ctx context.Context, m client.Membership) (rpc.LoginResult, error) {
		return m.Login(metadata.AppendToOutgoingContext(ctx, rpc.PageHeader, c.host), params)
	})
	if err != nil {
		return k, err
	}
	certificate, err := x509.ParseCertificate(in.Certificate)
	return browserKey{certificate, key}, err
}

func (c *clusterLogins) logIn(ctx context.Context, key *ecdsa.PrivateKey, params rpc.LoginParams) (string, error) {
	k, err := c.certify(ctx, key, params)
	if err != nil {
		return "", err
	}
	return k.token(), nil
}

func (c *clusterLogins) redeem(ctx context.Context, secret string) (string, error) {
	if _, err := pki.ParseToken(secret); err != nil {
		return "", refusal{http.StatusBadRequest, "the link is damaged or incomplete; copy all of it"}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	return c.logIn(ctx, key, rpc.LoginParams{Token: secret})
}

func (c *clusterLogins) provider(ctx context.Context) (*v1.SingleSignOn, error) {
	return asStranger(ctx, c, func(ctx context.Context, m client.Membership) (*v1.SingleSignOn, error) {
		return m.IdentityProvider(ctx)
	})
}

func (c *clusterLogins) signOn(ctx context.Context, key *ecdsa.PrivateKey, idToken string) (string, error) {
	return c.logIn(ctx, key, rpc.LoginParams{IDToken: idToken})
}

func (c *clusterLogins) holder(token string) string {
	k, err := parseBrowserKey(token)
	if err != nil {
		return ""
	}
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), CurrentTime: k.certificate.NotAfter, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	options.Roots.AppendCertsFromPEM([]byte(c.authority))
	if _, err := k.certificate.Verify(options); err != nil {
		return ""
	}
	return pki.KeyFingerprint(k.certificate)
}

// withToken calls use with the way to the cluster. A manager hangs up on a certificate of an authority that was replaced,
// so after such a failure it tries again with a new one.
func (c *clusterLogins) withToken(ctx context.Context, token string, use func(ctl.Endpoint) error) error {
	k, err := parseBrowserKey(token)
	if err != nil {
		return err
	}
	try := func() error {
		way, err := c.endpoint(k)
		if err != nil {
			return err
		}
		return use(way)
	}
	if err = try(); client.IsUnreachable(err) {
		if k, err = c.certify(ctx, k.key, rpc.LoginParams{User: k.certificate.Subject.CommonName}); err == nil {
			err = try()
		}
	}
	if errors.Is(err, store.ErrForbidden) {
		return errEnded
	}
	return err
}

func (c *clusterLogins) open(ctx context.Context, token string, s *server, end context.CancelCauseFunc) error {
	return c.withToken(ctx, token, func(way ctl.Endpoint) error {
		who, err := prove(ctx, way, end)
		if err != nil {
			return err
		}
		s.user, s.sites = who.name, []*site.Site{c.shares.join(ctx, clusterSite, who.rights, way, s.changes.notify)}
		s.program.Resolve = func(ctl.ClientFlags) (ctl.Endpoint, error) { return way, nil }
		return nil
	})
}

func (c *clusterLogins) logout(ctx context.Context, token string) error {
	err := c.withToken(ctx, token, func(way ctl.Endpoint) error {
		conn, err := client.DialAny(way.Servers, way.Options)
		if err != nil {
			return err
		}
		defer conn.Close()
		// A logout may cut off its own answer. Its repetition is refused then.
		_, err = client.CallWithToken(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, conn.Membership.Logout(ctx) })
		return err
	})
	if errors.Is(err, errEnded) || errors.Is(err, errNoLogin) {
		return nil
	}
	return err
}
