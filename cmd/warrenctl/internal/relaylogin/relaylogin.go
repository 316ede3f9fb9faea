// Package relaylogin stores a user's login at a relay, and the certificates of the sites behind it.
//
// They are in a directory beside the file of contexts. Each site has a file of its own, so that a command reads no
// more with a thousand sites than with one.
package relaylogin

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/system"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/durable"
)

// Prefix before the name of a site tells it from a context of the same name.
const Prefix = "site:"

// Login is a user's identity at a relay and at all of its sites.
type Login struct {
	// Address is empty until the relay has accepted the key.
	Address     string       `json:"address"`
	Fingerprint string       `json:"fingerprint"`
	User        string       `json:"user"`
	Key         string       `json:"key"`
	Secret      fleet.Secret `json:"secret"`
	// Signer is the fingerprint of the fleet's public key. It is set if Secret is not that of the fleet.
	Signer string `json:"signer,omitempty"`
	// SignOn is set for somebody who has come by single sign-on.
	SignOn *SignOn `json:"signOn,omitempty"`

	dir    string
	memory *memory // replaces dir
	key    *ecdsa.PrivateKey
}

// SignOn is the state of a single sign-on.
type SignOn struct {
	// IDToken is for sites that were silent at the login. It works only with the user's key.
	IDToken string `json:"idToken"`
}

// Load reads the login that belongs to a file of contexts. If there is none, Exists is false.
func Load(config string) (*Login, error) {
	l := &Login{dir: strings.TrimSuffix(config, ".yaml") + ".relay"}
	err := read(l.file(), l)
	if errors.Is(err, fs.ErrNotExist) {
		return l, nil
	}
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode([]byte(l.Key))
	if block == nil {
		return nil, fmt.Errorf("%s: key: not PEM-encoded", l.file())
	}
	if l.key, err = x509.ParseECPrivateKey(block.Bytes); err != nil {
		return nil, fmt.Errorf("%s: key: %w", l.file(), err)
	}
	return l, nil
}

func (l *Login) file() string { return filepath.Join(l.dir, "login.json") }

// Exists reports whether the user has logged in to a relay.
func (l *Login) Exists() bool { return l.Address != "" }

// Save writes the login.
func (l *Login) Save() error { return write(l.file(), l) }

// EnsureKey creates a key and a secret unless there are some. It saves them before a token is spent on them.
func (l *Login) EnsureKey() error {
	if l.key != nil {
		return nil
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	l.setKey(key)
	l.Secret = fleet.NewSecret()
	return l.Save()
}

func (l *Login) setKey(key *ecdsa.PrivateKey) {
	der, _ := x509.MarshalECPrivateKey(key) // cannot fail for P-256
	l.key, l.Key = key, string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}))
}

// PublicToken returns the token that names the relay and the key of its fleet. It is not secret.
func (l *Login) PublicToken() string {
	return relay.NewSignOnToken(l.Address, l.Fingerprint, cmp.Or(l.Signer, l.Secret.PublicKey().Fingerprint())).Encode()
}

// Self returns the user's name and public key.
func (l *Login) Self() relay.User {
	der, _ := x509.MarshalPKIXPublicKey(&l.key.PublicKey) // cannot fail for a key that x509 has handled
	return relay.User{Name: l.User, Key: fmt.Sprintf("%x", sha256.Sum256(der))}
}

// Relay returns a client for the relay. It does not connect.
func (l *Login) Relay() (*relay.Client, error) {
	return relay.NewClient(l.Address, l.Fingerprint, l.key)
}

// Site returns the site that the name of a context may stand for.
func (l *Login) Site(context string) (site string, ok bool) {
	site = strings.TrimPrefix(context, Prefix)
	return site, l.Exists() && meta.CheckName(site) == ""
}

func (l *Login) siteFile(site string) string { return filepath.Join(l.dir, "sites", site+".json") }

// Credentials returns those for a site, or fs.ErrNotExist before the first visit.
func (l *Login) Credentials(site string) (c pki.Credentials, err error) {
	if l.memory != nil {
		c, err = l.memory.get(site)
	} else {
		err = read(l.siteFile(site), &c)
	}
	c.Key = l.Key
	return c, err
}

// SetCredentials stores those for a site, without another copy of the key.
func (l *Login) SetCredentials(site string, c pki.Credentials) error {
	c.Key = ""
	if l.memory != nil {
		l.memory.set(site, c)
		return nil
	}
	return write(l.siteFile(site), c)
}

// Forget makes the next visit to a site a first one.
func (l *Login) Forget(site string) error {
	if l.memory != nil {
		l.memory.set(site, pki.Credentials{})
		return nil
	}
	if err := os.Remove(l.siteFile(site)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Visited returns the sites that have issued a certificate to the user of a file of contexts.
func Visited(config string) (all []contexts.Context) {
	l, err := Load(config)
	if err != nil {
		return nil // whatever needs the relay reports it
	}
	files, _ := os.ReadDir(filepath.Join(l.dir, "sites"))
	for _, f := range files {
		site := strings.TrimSuffix(f.Name(), ".json")
		if c, err := l.Credentials(site); err == nil {
			all = append(all, contexts.Context{Name: site, Servers: []string{Prefix + site}, Credentials: c})
		}
	}
	return all
}

func read(path string, into any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func write(path string, value any) error {
	data, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	lock, err := system.Lock(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer lock.Close()
	return durable.Write(path, data)
}
