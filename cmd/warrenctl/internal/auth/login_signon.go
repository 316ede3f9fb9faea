package auth

import (
	"bufio"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/signon"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
)

// NoBrowserFlag returns the flag for a single sign-on with the help of another device.
func NoBrowserFlag() cli.Flag {
	return &cli.BoolFlag{Name: "no-browser", Usage: "for single sign-on: log in on another device"}
}

// getIDToken has the user log in at a provider.
func getIDToken(p *ctl.Program, c *cli.Context, provider *v1.SingleSignOn, key string) (string, error) {
	flow := signon.Flow{Provider: provider, Key: key, ShowPage: func(address string) {
		p.Note("Log in with your browser. If it does not open, go to %s", address)
		p.OpenBrowser(address)
	}}
	if c.Bool("no-browser") || !p.HasBrowser() {
		flow.ShowCode = func(address, code string) { p.Note("Open %s on any device, and enter the code %s", address, code) }
		flow.ShowPage = func(address string) {
			p.Note("Log in on any device at %s\nThe browser then fails to load a page at 127.0.0.1. Paste its address here:", address)
		}
		flow.ReadRedirect = func() string {
			line, _ := bufio.NewReader(p.In).ReadString('\n') // the flow refuses an incomplete one
			return line
		}
	}
	return flow.Run(c.Context)
}

var errNoLogin = ctl.WithHint(ctl.Usagef("missing address or token"),
	"warrenctl login HOST:PORT --token TOKEN; for single sign-on, --fingerprint in place of --token")

// runSignOn is login without a token. Without arguments, it repeats the last single sign-on.
func runSignOn(p *ctl.Program, c *cli.Context) error {
	a, pin := p.ReadClientFlags(c), c.String("fingerprint")
	if c.IsSet("user") { // the provider names the user
		return errNoLogin
	}
	path, err := p.ConfigPath(a)
	if err != nil {
		return err
	}
	cfg, err := contexts.Load(path)
	if err != nil {
		return err
	}
	x := contexts.Context{Name: cmp.Or(a.Context, cfg.Current)}
	if c.Args().Present() {
		x.Servers = strings.Split(c.Args().First(), ",")
		if err := contexts.CheckServers(x.Servers); err != nil {
			return ctl.Usagef("%v", err)
		}
		host, _, _ := net.SplitHostPort(x.Servers[0])
		x.Name = cmp.Or(a.Context, host)
	}
	var key *ecdsa.PrivateKey
	switch known, err := cfg.Find(x.Name); {
	case err == nil:
		if key, err = signOnKey(*known); err != nil {
			return err
		}
		pin = cmp.Or(pin, known.Pin())
		if x.Servers == nil {
			x.Servers = known.Servers
		}
	case pin == "" && x.Servers == nil:
		return SignOnAtRelay(p, c, nil)
	case pin == "" || x.Servers == nil:
		return errNoLogin
	default:
		if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
			return err
		}
	}
	if err := contexts.CheckName(x.Name); err != nil {
		return ctl.Usagef("--context: %v", err)
	}
	in, err := signOn(p, c, &x, pin, key)
	if errors.Is(err, client.ErrCertificate) {
		err = ctl.WithHint(err, "--fingerprint with what an administrator gets from warrenctl cluster ca --fingerprint")
	}
	if err != nil {
		return fmt.Errorf("login: %w", err)
	}
	err = contexts.Change(path, func(cfg *contexts.Config) error {
		cfg.Put(x)
		cfg.Current = x.Name
		return nil
	})
	if err != nil {
		return err
	}
	p.Printf("logged in as %s (%s) until %s, context %q\n", in.User, in.Role, in.Expires.UTC().Format(time.RFC3339), x.Name)
	return dockerLoginAfter(p, c, x.Name)
}

// signOnKey returns the key of an earlier single sign-on. With the same key, open shells and docker's password last.
func signOnKey(x contexts.Context) (*ecdsa.PrivateKey, error) {
	user, err := x.Open()
	if err != nil || user.Role() != v1.RoleSignOn {
		return nil, ctl.WithHint(ctl.Usagef("missing token: context %q does not use single sign-on", x.Name),
			"warrenctl login HOST:PORT --token TOKEN; for single sign-on, --fingerprint and another --context")
	}
	return user.TLS().Certificates[0].PrivateKey.(*ecdsa.PrivateKey), nil
}

// signOn gets the credentials of a context, and the addresses of its other managers.
func signOn(p *ctl.Program, c *cli.Context, x *contexts.Context, pin string, key *ecdsa.PrivateKey) (in rpc.LoginResult, _ error) {
	request := pki.NewKeyRequest("user", pin, key)
	csr, err := request.CSR()
	if err != nil {
		return in, err
	}
	s, err := client.DialAny(x.Servers, client.Options{TLS: request.TLS()})
	if err != nil {
		return in, err
	}
	defer s.Close()
	provider, err := client.CallWithToken(c.Context, s.Membership.IdentityProvider)
	if err != nil {
		return in, err
	}
	der, _ := x509.MarshalPKIXPublicKey(&key.PublicKey) // cannot fail for a key that has signed
	token, err := getIDToken(p, c, provider, fmt.Sprintf("%x", sha256.Sum256(der)))
	if err != nil {
		return in, err
	}
	in, err = client.CallWithToken(c.Context, func(ctx context.Context) (rpc.LoginResult, error) {
		return s.Membership.Login(ctx, rpc.LoginParams{IDToken: token, CSR: csr})
	})
	if err != nil {
		return in, err
	}
	if x.Credentials, err = request.Credentials(in.Certificate); err != nil {
		return in, err
	}
	if user, err := x.Open(); err == nil {
		x.Servers = ctl.ManagerAddresses(c.Context, x.Servers, user)
	}
	return in, nil
}

// endOfLogin returns when a single sign-on ends, or else the certificate of a user. It returns the zero time for the
// session of a limited user, who cannot read any User.
func endOfLogin(ctx context.Context, s *client.Store, user *pki.User) time.Time {
	if user.Role() != v1.RoleSignOn {
		return user.Expires()
	}
	o, _ := s.Get(ctx, meta.Key{Kind: v1.UserKind.Name, Name: user.Name()})
	if u, ok := o.(*v1.User); ok && u.Status.SignOn != nil {
		return u.Status.SessionEnd(u.Status.Identity)
	}
	return time.Time{}
}
