package ctl

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"

	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/pki"
)

// CredentialVariable holds the credential of a program. There is no flag, which other users of a machine could read.
const CredentialVariable = "WARREN_CREDENTIAL"

// Credential is the credential of a program, with the way to its cluster.
type Credential struct {
	Token pki.ProgramToken
	Route Route
}

// Route has the addresses of managers, or else names a site and its relay.
type Route struct {
	Servers     []string `json:"servers,omitempty"`
	Site        string   `json:"site,omitempty"`
	Relay       string   `json:"relay,omitempty"`
	Fingerprint string   `json:"fingerprint,omitempty"` // of the relay
}

// Encode returns the credential as text.
func (c Credential) Encode() string {
	route, _ := json.Marshal(c.Route) // strings cannot fail
	c.Token.Route = base64.RawURLEncoding.EncodeToString(route)
	return c.Token.Encode()
}

// Credential returns the credential in the environment. It is nil if there is none, or if a context or keys are given.
func (p *Program) Credential(a ClientFlags) (*Credential, error) {
	text := p.Getenv(CredentialVariable)
	if text == "" || a.Context != "" || a.Keys != "" {
		return nil, nil
	}
	token, err := pki.ParseProgramToken(text)
	if err != nil {
		return nil, Usagef("%s is %v", CredentialVariable, err)
	}
	c := &Credential{Token: token}
	route, err := base64.RawURLEncoding.DecodeString(token.Route)
	if err != nil || token.Route != "" && json.Unmarshal(route, &c.Route) != nil {
		return nil, Usagef("%s is damaged or incomplete; copy all of it again", CredentialVariable)
	}
	c.Token.Route = ""
	return c, nil
}

// Relay returns a client for the relay of the credential's site.
func (c *Credential) Relay() (*relay.Client, error) {
	if c.Route.Site == "" {
		return nil, WithHint(Usagef("the credential %s was not created through a relay", c.Token.Name),
			"warrenctl --context SITE token create --program NAME --role ROLE")
	}
	return relay.NewClient(c.Route.Relay, c.Route.Fingerprint, c.Token.RelayKey())
}

// endpoint returns the way to the cluster. A server replaces the route, or names a manager behind the relay.
func (c *Credential) endpoint(server string) (Endpoint, error) {
	t := Endpoint{Servers: c.Route.Servers, Credential: c}
	t.Options = client.Options{TLS: c.Token.TLS(), Credential: c.Token.Encode()}
	site := relaylogin.Prefix + c.Route.Site
	switch {
	case strings.HasPrefix(server, "unix:"):
		return t, Usagef("a socket gives the rights of an admin, and takes no credential; unset %s, or use HOST:PORT",
			CredentialVariable)
	case c.Route.Site != "" && (server == site || !strings.Contains(server, ":")):
		relay, err := c.Relay()
		t.Servers, t.Options = []string{site}, t.Options.Through(relay, c.Route.Site, strings.TrimPrefix(server, site))
		return t, err
	case server != "":
		t.Servers = strings.Split(server, ",")
	case len(t.Servers) == 0:
		return t, WithHint(Usagef("the credential %s has no address", c.Token.Name), "WARREN_SERVER=HOST:PORT")
	}
	return t, nil
}

// credentialHint returns the next step where the hints about keys and logins would mislead.
func (p *Program) credentialHint(err error) string {
	switch {
	case !p.usesCredential:
	case errors.Is(err, client.ErrCertificate):
		return "a manager of the credential's cluster; after warrenctl cluster rotate-ca, a new credential"
	case relay.IsRevoked(err):
		return "a new credential from an administrator: this one was revoked at the relay, or the site was removed"
	}
	return ""
}
