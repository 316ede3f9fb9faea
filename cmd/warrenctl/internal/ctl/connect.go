package ctl

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
)

// GlobalFlags returns the flags of warrenctl itself.
func GlobalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "server", Value: DefaultServer, EnvVars: []string{"WARREN_SERVER"}, Usage: "node to connect to: unix:///PATH or HOST:PORT"},
		&cli.StringFlag{Name: "keys", EnvVars: []string{"WARREN_KEYS"},
			Usage: "for HOST:PORT: directory with ca.crt, admin.crt and admin.key, copied from DATA_DIR/keys of the node"},
		&cli.StringFlag{Name: "context", EnvVars: []string{"WARREN_CONTEXT"}, Usage: "context of the cluster to connect to"},
		&cli.StringFlag{Name: "config", EnvVars: []string{"WARREN_CONFIG"}, Usage: "file with your contexts (default: ~/.warren/config.yaml)"},
	}
}

// ClientFlags says where to connect, by flags or else by variables.
type ClientFlags struct {
	Server, Keys, Context, Config string
	// ServerSet is true if --server was given, which replaces the addresses of a context.
	ServerSet bool
}

// ReadClientFlags returns where the flags and variables say to connect.
func (p *Program) ReadClientFlags(c *cli.Context) ClientFlags {
	for _, outer := range c.Lineage() { // a verb may have a flag of the same name, such as --config
		if outer.Command != nil {
			c = outer
		}
	}
	a := ClientFlags{Keys: cmp.Or(c.String("keys"), p.Getenv("WARREN_KEYS")), Context: cmp.Or(c.String("context"), p.Getenv("WARREN_CONTEXT")),
		Config: cmp.Or(c.String("config"), p.Getenv("WARREN_CONFIG")), Server: p.Getenv("WARREN_SERVER")}
	if a.ServerSet = slices.ContainsFunc(p.GlobalFlags, func(f string) bool { return strings.HasPrefix(f, "--server=") }); a.ServerSet {
		a.Server = c.String("server")
	}
	return a
}

// ConfigPath returns the file with the contexts.
func (p *Program) ConfigPath(a ClientFlags) (string, error) {
	if p.Resolve != nil {
		return "", errors.New("a published page has no file of contexts")
	}
	if a.Config != "" {
		return a.Config, nil
	}
	home, err := p.HomeDir()
	if err != nil {
		return "", WithHint(err, "--config FILE")
	}
	return filepath.Join(home, ".warren", "config.yaml"), nil
}

// HomeDir returns the home directory of the user.
func (p *Program) HomeDir() (string, error) {
	if home := p.Getenv("HOME"); home != "" {
		return home, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", Usagef("no home directory: %v", err)
	}
	return home, nil
}

// Endpoint says where to connect, and with which certificate.
type Endpoint struct {
	Servers []string
	Options client.Options
	// For contexts:
	Context, path string
	User          *pki.User
	// Site is set for a site behind a relay.
	Site *SiteRoute
	// Credential is set if the program calls with one.
	Credential *Credential
}

var errKeysAndContext = Usagef("use either --keys or --context, not both")

// ResolveEndpoint uses the first of these: the given context; the given keys; the credential; the given server;
// the current context; the local node.
func (p *Program) ResolveEndpoint(a ClientFlags) (Endpoint, error) {
	if p.Resolve != nil {
		return p.Resolve(a)
	}
	switch credential, err := p.Credential(a); {
	case err != nil:
		return Endpoint{}, err
	case credential != nil:
		return credential.endpoint(a.Server)
	}
	name := a.Context
	if name == "" && (a.Server != "" || a.Keys != "") {
		return endpointWithKeys(cmp.Or(a.Server, DefaultServer), a.Keys)
	}
	path, err := p.ConfigPath(a)
	if err != nil && name == "" {
		return Endpoint{Servers: []string{DefaultServer}}, nil // without a home directory there are no logins
	}
	if err != nil {
		return Endpoint{}, err
	}
	cfg, err := contexts.Load(path)
	if err != nil {
		return Endpoint{}, err
	}
	if name = cmp.Or(name, cfg.Current); name == "" {
		return Endpoint{Servers: []string{DefaultServer}}, nil
	}
	x, err := cfg.Find(name)
	if err != nil {
		return p.siteEndpoint(a, name, WithHint(Usagef("%s: %v", path, err), "warrenctl config get-contexts"))
	}
	t := Endpoint{Servers: x.Servers, Context: name, path: path}
	if a.ServerSet {
		t.Servers = []string{a.Server}
	}
	if a.Keys != "" && a.Context != "" {
		return t, errKeysAndContext
	}
	if t.User, err = x.Open(); err != nil {
		return t, WithHint(Usagef("%s: context %q: %v", path, name, err), "warrenctl login HOST:PORT --token TOKEN --context %s", name)
	}
	if time.Now().After(t.User.Expires()) { // by the real time, which the server uses, too
		return t, WithHint(errors.New("the certificate of "+t.User.Name()+" in context "+name+" expired at "+
			t.User.Expires().UTC().Format(time.RFC3339)),
			"warrenctl login %s --token TOKEN --context %s, with a token from an administrator: warrenctl token create --user %s", x.Servers[0],
			name, t.User.Name())
	}
	t.Options.TLS = t.User.TLS()
	return t, nil
}

// endpointWithKeys returns a single server, with the keys in a directory if one is given.
func endpointWithKeys(server, keys string) (Endpoint, error) {
	t := Endpoint{Servers: []string{server}}
	if keys == "" || strings.HasPrefix(server, "unix:") {
		return t, nil
	}
	var err error
	if t.Options.TLS, err = pki.ClientConfig(keys); err != nil {
		next := keysHint
		if errors.Is(err, fs.ErrPermission) {
			next = sudoHint
		}
		return t, WithHint(Usagef("--keys: %v", err), "%s", next)
	}
	return t, nil
}

// Dial connects on the first call.
func (p *Program) Dial(a ClientFlags) (*client.Store, error) {
	if p.Conn != nil {
		return p.Conn, nil
	}
	t, err := p.ResolveEndpoint(a)
	if err != nil {
		return nil, err
	}
	return p.DialEndpoint(t)
}

// DialEndpoint is like Dial, for a result of ResolveEndpoint.
func (p *Program) DialEndpoint(t Endpoint) (*client.Store, error) {
	if p.Conn != nil {
		return p.Conn, nil
	}
	t.Options.Stale = p.warnStale
	s, err := client.DialAny(t.Servers, t.Options)
	if err != nil {
		err = Usagef("%v", err)
		if _, _, bad := net.SplitHostPort(t.Servers[0]); bad == nil && t.Options.TLS == nil && !strings.HasPrefix(t.Servers[0], "unix:") {
			err = WithHint(err, "%s", keysHint)
		}
		return nil, err
	}
	p.Conn, p.usesCredential = s, t.Credential != nil
	p.renewCertificate(t)
	return s, nil
}

// Connected returns the action of a command that always needs a node.
func (p *Program) Connected(run func(*Program, *cli.Context, *client.Store) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		s, err := p.Client(c)
		if err != nil {
			return err
		}
		return run(p, c, s)
	}
}

// renewTimeout limits how long a command waits at its end for a new certificate.
const renewTimeout = 2 * time.Second

// renewCertificate renews the certificate in the background once half of its life is over. If that fails, a later command tries
// again.
func (p *Program) renewCertificate(t Endpoint) {
	if t.User == nil {
		return
	}
	p.userEndpoint = &t
	if t.User.RenewIn(time.Now()) > 0 {
		return
	}
	p.renewal = make(chan struct{})
	go func() {
		defer close(p.renewal)
		p.renewCertificateNow(t, 10*time.Second)
	}()
}

func (p *Program) renewCertificateNow(t Endpoint, within time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	csr, err := t.User.CSR()
	if err != nil {
		return
	}
	cert, err := p.Conn.Membership.Renew(ctx, csr)
	if err != nil {
		return
	}
	papers, err := t.User.Renewed(cert.Certificate)
	if err != nil {
		return
	}
	if t.Site != nil {
		_ = t.Site.Login.SetCredentials(t.Site.Name, papers)
		return
	}
	known := ManagerAddresses(ctx, t.Servers, t.User)
	_ = contexts.Change(t.path, func(c *contexts.Config) error {
		x, err := c.Find(t.Context)
		if err == nil && x.Key == papers.Key { // unless there was a new login meanwhile
			x.Credentials, x.Servers = papers, slices.Concat(x.Servers, slices.DeleteFunc(known, func(s string) bool { return slices.Contains(x.Servers, s) }))
		}
		return err
	})
}

// UserName returns the user of the connection, or "" if it is not that of a context.
func (p *Program) UserName() string {
	if p.userEndpoint == nil {
		return ""
	}
	return p.userEndpoint.User.Name()
}

// RenewAndRedial renews the certificate of a context now, and replaces the connection with one that uses it.
func (p *Program) RenewAndRedial(c *cli.Context) (*client.Store, error) {
	if _, err := p.redial(c); err != nil { // only a new handshake shows the present authorities
		return nil, err
	}
	p.renewCertificateNow(*p.userEndpoint, 10*time.Second)
	return p.redial(c)
}

func (p *Program) redial(c *cli.Context) (*client.Store, error) {
	p.AwaitRenewal()
	_ = p.Conn.Close()
	p.Conn, p.renewal = nil, nil
	return p.Client(c)
}

// AwaitRenewal waits for the renewal of the certificate, and reports whether one has begun.
func (p *Program) AwaitRenewal() bool {
	if p.renewal != nil {
		<-p.renewal
	}
	return p.renewal != nil
}

// close closes the connection, if there is one.
func (p *Program) close() {
	if p.renewal != nil {
		select {
		case <-p.renewal:
		case <-time.After(renewTimeout):
		}
	} else if p.Conn != nil && p.userEndpoint != nil && p.userEndpoint.User.Outdated() { // known only after connecting
		p.renewCertificateNow(*p.userEndpoint, renewTimeout)
	}
	if p.Conn != nil {
		_ = p.Conn.Close()
	}
}

// ManagerAddresses returns the given managers, followed by all others that they know, so that any of them can replace the first.
func ManagerAddresses(ctx context.Context, named []string, user *pki.User) []string {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	all := slices.Clone(named)
	s, err := client.DialAny(named, client.Options{TLS: user.TLS()})
	if err != nil {
		return all
	}
	defer s.Close()
	managers, _ := s.Membership.Managers(ctx, false)
	for _, m := range managers {
		if !slices.Contains(all, m.Address) && contexts.CheckServers([]string{m.Address}) == nil {
			all = append(all, m.Address)
		}
	}
	return all
}

// DefaultServer is the socket of the local node.
const DefaultServer = "unix:///run/warren/warren.sock"
