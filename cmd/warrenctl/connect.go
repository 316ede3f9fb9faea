package warrenctl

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

	"warren.io/warren/cmd/warrenctl/contexts"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
)

// globalFlags returns the flags of warrenctl itself.
func globalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "server", Value: DefaultServer, EnvVars: []string{"WARREN_SERVER"}, Usage: "node to connect to: unix:///PATH or HOST:PORT"},
		&cli.StringFlag{Name: "keys", EnvVars: []string{"WARREN_KEYS"},
			Usage: "for HOST:PORT: directory with ca.crt, admin.crt and admin.key, copied from DATA_DIR/keys of the node"},
		&cli.StringFlag{Name: "context", EnvVars: []string{"WARREN_CONTEXT"}, Usage: "context of the cluster to connect to"},
		&cli.StringFlag{Name: "config", EnvVars: []string{"WARREN_CONFIG"}, Usage: "file with your contexts (default: ~/.warren/config.yaml)"},
	}
}

// clientFlags says where to connect, by flags or else by variables.
type clientFlags struct {
	server, keys, context, config string
	// serverSet is true if --server was given, which replaces the addresses of a context.
	serverSet bool
}

func (p *program) readClientFlags(c *cli.Context) clientFlags {
	a := clientFlags{keys: cmp.Or(c.String("keys"), p.getenv("WARREN_KEYS")), context: cmp.Or(c.String("context"), p.getenv("WARREN_CONTEXT")),
		config: cmp.Or(c.String("config"), p.getenv("WARREN_CONFIG")), server: p.getenv("WARREN_SERVER")}
	if a.serverSet = slices.ContainsFunc(p.globalFlags, func(f string) bool { return strings.HasPrefix(f, "--server=") }); a.serverSet {
		a.server = c.String("server")
	}
	return a
}

// configPath returns the file with the contexts.
func (p *program) configPath(a clientFlags) (string, error) {
	if a.config != "" {
		return a.config, nil
	}
	home, err := p.homeDir()
	if err != nil {
		return "", withHint(err, "--config FILE")
	}
	return filepath.Join(home, ".warren", "config.yaml"), nil
}

func (p *program) homeDir() (string, error) {
	if home := p.getenv("HOME"); home != "" {
		return home, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", usagef("no home directory: %v", err)
	}
	return home, nil
}

// endpoint says where to connect, and with which certificate.
type endpoint struct {
	servers []string
	options client.Options
	// For contexts:
	context, path string
	user          *pki.User
}

// resolveEndpoint uses the first of these: the given context; the given server; the current context; the local node.
func (p *program) resolveEndpoint(a clientFlags) (endpoint, error) {
	name := a.context
	if name == "" && (a.server != "" || a.keys != "") {
		return endpointWithKeys(cmp.Or(a.server, DefaultServer), a.keys)
	}
	path, err := p.configPath(a)
	if err != nil && name == "" {
		return endpoint{servers: []string{DefaultServer}}, nil // without a home directory there are no logins
	}
	if err != nil {
		return endpoint{}, err
	}
	cfg, err := contexts.Load(path)
	if err != nil {
		return endpoint{}, err
	}
	if name = cmp.Or(name, cfg.Current); name == "" {
		return endpoint{servers: []string{DefaultServer}}, nil
	}
	x, err := cfg.Find(name)
	if err != nil {
		return endpoint{}, withHint(usagef("%s: %v", path, err), "warrenctl config get-contexts")
	}
	t := endpoint{servers: x.Servers, context: name, path: path}
	if a.serverSet {
		t.servers = []string{a.server}
	}
	if a.keys != "" && a.context != "" {
		return t, usagef("use either --keys or --context, not both")
	}
	if t.user, err = x.Open(); err != nil {
		return t, withHint(usagef("%s: context %q: %v", path, name, err), "warrenctl login HOST:PORT --token TOKEN --context %s", name)
	}
	if time.Now().After(t.user.Expires()) { // by the real time, which the server uses, too
		return t, withHint(errors.New("the certificate of "+t.user.Name()+" in context "+name+" expired at "+t.user.Expires().UTC().Format(time.RFC3339)),
			"warrenctl login %s --token TOKEN --context %s, with a token from an administrator: warrenctl token create --user %s", x.Servers[0], name, t.user.Name())
	}
	t.options.TLS = t.user.TLS()
	return t, nil
}

// endpointWithKeys returns a single server, with the keys in a directory if one is given.
func endpointWithKeys(server, keys string) (endpoint, error) {
	t := endpoint{servers: []string{server}}
	if keys == "" || strings.HasPrefix(server, "unix:") {
		return t, nil
	}
	var err error
	if t.options.TLS, err = pki.ClientConfig(keys); err != nil {
		next := keysHint
		if errors.Is(err, fs.ErrPermission) {
			next = sudoHint
		}
		return t, withHint(usagef("--keys: %v", err), "%s", next)
	}
	return t, nil
}

// dial connects on the first call.
func (p *program) dial(a clientFlags) (*client.Store, error) {
	if p.conn != nil {
		return p.conn, nil
	}
	t, err := p.resolveEndpoint(a)
	if err != nil {
		return nil, err
	}
	t.options.Stale = p.warnStale
	s, err := client.DialAny(t.servers, t.options)
	if err != nil {
		err = usagef("%v", err)
		if _, _, bad := net.SplitHostPort(t.servers[0]); bad == nil && t.options.TLS == nil && !strings.HasPrefix(t.servers[0], "unix:") {
			err = withHint(err, "%s", keysHint)
		}
		return nil, err
	}
	p.conn = s
	p.renewCertificate(t)
	return s, nil
}

// connected returns the action of a command that always needs a node.
func (p *program) connected(run func(*program, *cli.Context, *client.Store) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		s, err := p.client(c)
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
func (p *program) renewCertificate(t endpoint) {
	if t.user == nil {
		return
	}
	p.userEndpoint = &t
	if t.user.RenewIn(time.Now()) > 0 {
		return
	}
	p.renewal = make(chan struct{})
	go func() {
		defer close(p.renewal)
		p.renewCertificateNow(t, 10*time.Second)
	}()
}

func (p *program) renewCertificateNow(t endpoint, within time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	csr, err := t.user.CSR()
	if err != nil {
		return
	}
	cert, err := p.conn.Membership.Renew(ctx, csr)
	if err != nil {
		return
	}
	papers, err := t.user.Renewed(cert.Certificate)
	if err != nil {
		return
	}
	known := managerAddresses(ctx, t.servers, t.user)
	_ = contexts.Change(t.path, func(c *contexts.Config) error {
		x, err := c.Find(t.context)
		if err == nil && x.Key == papers.Key { // unless there was a new login meanwhile
			x.Credentials, x.Servers = papers, slices.Concat(x.Servers, slices.DeleteFunc(known, func(s string) bool { return slices.Contains(x.Servers, s) }))
		}
		return err
	})
}

// awaitRenewal waits for the renewal of the certificate, and reports whether one has begun.
func (p *program) awaitRenewal() bool {
	if p.renewal != nil {
		<-p.renewal
	}
	return p.renewal != nil
}

// close closes the connection, if there is one.
func (p *program) close() {
	if p.renewal != nil {
		select {
		case <-p.renewal:
		case <-time.After(renewTimeout):
		}
	} else if p.conn != nil && p.userEndpoint != nil && p.userEndpoint.user.Outdated() { // known only after connecting
		p.renewCertificateNow(*p.userEndpoint, renewTimeout)
	}
	if p.conn != nil {
		_ = p.conn.Close()
	}
}
