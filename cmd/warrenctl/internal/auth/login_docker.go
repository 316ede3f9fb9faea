package auth

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/pki"
)

// DaemonCerts is where docker's daemon looks for certificates. Tests have none.
var DaemonCerts = "/etc/docker/certs.d"

// runDockerLogin logs docker and the like in to a manager, as the user of a context or of --keys.
func runDockerLogin(p *ctl.Program, c *cli.Context, a ctl.ClientFlags) error {
	server, _, _ := strings.Cut(c.Args().First(), ",")
	switch {
	case a.Keys != "":
		a.Server = cmp.Or(server, a.Server)
	case !a.ServerSet || strings.HasPrefix(a.Server, "unix:"):
		a.Server, a.ServerSet = "", false // it has no user
	}
	t, err := p.ResolveEndpoint(a)
	if err != nil {
		return err
	}
	if t.Credential != nil {
		return ctl.WithHint(ctl.Usagef("docker takes a credential as its password, and needs no login from warrenctl"),
			"printenv %s | docker login HOST:PORT --username ci --password-stdin", ctl.CredentialVariable)
	}
	if t.Options.TLS == nil {
		return ctl.WithHint(ctl.Usagef("docker needs a user, and you are not logged in to a cluster here"),
			"warrenctl login HOST:PORT --token TOKEN --docker; or on a manager: sudo warrenctl --keys DATA_DIR/keys login --docker HOST:PORT")
	}
	if t.Site != nil && server == "" && !c.Bool("print") {
		return ctl.WithHint(ctl.Usagef("docker cannot connect through the relay by itself"),
			"warrenctl site forward %s 7071, and meanwhile this command with 127.0.0.1:7071", t.Site.Name)
	}
	if t.User != nil && t.User.RenewIn(time.Now()) <= 0 { // the password ends with the certificate
		if _, err := p.Dial(a); err == nil && p.AwaitRenewal() {
			if t, err = p.ResolveEndpoint(a); err != nil {
				return err
			}
		}
	}
	l := dockerLogin{Server: cmp.Or(server, t.Servers[0])}
	if err := contexts.CheckServers([]string{l.Server}); err != nil {
		return ctl.Usagef("%v", err)
	}
	own := &t.Options.TLS.Certificates[0]
	if l.Password, err = pki.NewPassword(own); err != nil {
		return err
	}
	if c.Bool("print") {
		p.Printf("%s\n", l.Password)
		return nil
	}
	cert, err := x509.ParseCertificate(own.Certificate[0])
	if err != nil {
		return err
	}
	l.User = cert.Subject.CommonName
	if l.CA, err = authoritiesOf(t, a.Keys); err != nil {
		return err
	}
	if err := tryRegistry(c.Context, l); err != nil {
		return fmt.Errorf("log docker in to %s: %w", l.Server, err)
	}
	return writeDockerLogin(p, l, cert.NotAfter)
}

func writeDockerLogin(p *ctl.Program, l dockerLogin, until time.Time) error {
	home, err := p.HomeDir()
	if err != nil {
		return err
	}
	place := dockerPlace{Home: home, OS: runtime.GOOS, Getenv: p.Getenv}
	if os.Geteuid() == 0 {
		place.System = DaemonCerts
	}
	files, err := place.Write(l)
	for _, f := range files {
		p.Printf("wrote %s\n", f)
	}
	if err != nil {
		return err
	}
	p.Printf("docker, skopeo and buildah are logged in to %s as %s until %s\n", l.Server, l.User, until.UTC().Format(time.DateOnly))
	if place.OS == "linux" && place.System == "" {
		p.Printf("docker's daemon needs the certificate, too: sudo install -D %s /etc/docker/certs.d/%s/ca.crt\n", files[len(files)-1], l.Server)
	}
	p.Printf("an image pushed to %s/shop/web:1 is written in manifests as: image: shop/web:1\n", l.Server)
	return nil
}

// authoritiesOf returns the authorities that a user trusts, in PEM.
func authoritiesOf(t ctl.Endpoint, keys string) (string, error) {
	if t.User != nil {
		return t.User.Authorities(), nil
	}
	text, err := os.ReadFile(filepath.Join(keys, "ca.crt"))
	return string(text), err
}

// tryRegistry connects as docker does, which is stricter than warrenctl: the certificate has to name the address.
func tryRegistry(ctx context.Context, l dockerLogin) error {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(l.CA))
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+l.Server+"/v2/", nil)
	if err != nil {
		return err
	}
	request.SetBasicAuth(l.User, l.Password)
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, Time: pki.Now}
	answer, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(request)
	if wrong := (x509.HostnameError{}); errors.As(err, &wrong) {
		return ctl.WithHint(err, "another address of that manager; or start it with --advertise %s", l.Server)
	}
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusOK {
		return nil
	}
	var text struct {
		Errors []struct{ Message string }
	}
	if json.NewDecoder(io.LimitReader(answer.Body, 64<<10)).Decode(&text) == nil && len(text.Errors) > 0 {
		return errors.New(strings.TrimSpace(text.Errors[0].Message))
	}
	return fmt.Errorf("the server answered %q", answer.Status)
}
