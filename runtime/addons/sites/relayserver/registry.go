package relayserver

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/store/durable"
)

// The files in the directory of a relay.
const (
	AdminTokenFile = "admin.token"
	keyFile        = "relay.key"
	registryFile   = "registry.json"
	contactsFile   = "contacts.json"
)

// records say who may use the relay. They contain no secrets.
type records struct {
	Sites       map[string]siteRecord   `json:"sites"`
	Users       map[string]relay.User   `json:"users"`
	Invitations map[string]invitation   `json:"invitations"`      // by user; "" for the one in AdminTokenFile
	Labels      map[string]relay.Labels `json:"labels,omitempty"` // by site
	Access      map[string]siteAccess   `json:"access,omitempty"` // by site
	Revocations []revocation            `json:"revocations,omitempty"`

	EnrollmentTokens map[string]enrollmentToken `json:"enrollmentTokens,omitempty"` // by name
	Approvals        map[string]approval        `json:"approvals,omitempty"`        // by the code of the box

	SignOn   *relay.SignOnSettings `json:"signOn,omitempty"`   // replaced and never changed
	Sessions map[string]session    `json:"sessions,omitempty"` // by user

	Authorities map[string]relay.SignedAuthority `json:"authorities,omitempty"` // by site

	// These lists have the oldest entry first. Copies of the records share them, so they are replaced and never changed.
	Installations []relay.Installation `json:"installations,omitempty"`
	Removals      []relay.Removal      `json:"removals,omitempty"`
	Addresses     []string             `json:"addresses,omitempty"` // that the relay has advertised
}

type siteRecord struct {
	Authority authority `json:"authority,omitempty"` // "" until the site has enrolled
	// Store is that of the cluster that has used the token. Only its rotations replace Authority.
	Store string `json:"store,omitempty"`
	// Recovered is the latest successor of Authority in another store. Managers keep only a few endorsements.
	Recovered authority   `json:"recovered,omitempty"`
	Token     tokenRecord `json:"token,omitzero"`
	// Revision is that of Store when it used the token.
	Revision     int64         `json:"revision,omitempty"`
	Replacements []replacement `json:"replacements,omitempty"` // oldest first
	Adopted      time.Time     `json:"adopted,omitzero"`
}

type invitation struct {
	Token   tokenRecord `json:"token"`
	Admin   bool        `json:"admin,omitempty"`
	Limited bool        `json:"limited,omitempty"`
}

type tokenRecord struct {
	Hash    string    `json:"hash"`
	Expires time.Time `json:"expires,omitzero"`
	Issuer  string    `json:"issuer,omitempty"` // the key of an administrator; "" for the token in AdminTokenFile
	// Address is that of the relay in a site's token.
	Address string `json:"address,omitempty"`
}

func newToken(issuer relay.User, lifetime time.Duration) (secret string, _ tokenRecord) {
	secret = relay.NewSecret()
	return secret, tokenRecord{Hash: relay.Hash(secret), Expires: time.Now().Add(lifetime).UTC(), Issuer: issuer.Key}
}

func (t tokenRecord) accepts(secret string) bool {
	expired := !t.Expires.IsZero() && time.Now().After(t.Expires)
	return subtle.ConstantTimeCompare([]byte(relay.Hash(secret)), []byte(t.Hash)) == 1 && !expired
}

func (r *records) clone() *records {
	c := &records{
		Sites: map[string]siteRecord{}, Users: map[string]relay.User{}, Invitations: map[string]invitation{},
		Labels: map[string]relay.Labels{}, Access: map[string]siteAccess{}, Revocations: slices.Clone(r.Revocations),
		EnrollmentTokens: map[string]enrollmentToken{}, Approvals: map[string]approval{},
		Installations: r.Installations, Removals: r.Removals, Addresses: r.Addresses,
		SignOn: r.SignOn, Sessions: map[string]session{}, Authorities: map[string]relay.SignedAuthority{},
	}
	maps.Copy(c.Authorities, r.Authorities)
	maps.Copy(c.Sessions, r.Sessions)
	maps.Copy(c.EnrollmentTokens, r.EnrollmentTokens)
	maps.Copy(c.Approvals, r.Approvals)
	maps.Copy(c.Sites, r.Sites)
	maps.Copy(c.Users, r.Users)
	maps.Copy(c.Invitations, r.Invitations)
	maps.Copy(c.Labels, r.Labels)
	maps.Copy(c.Access, r.Access)
	return c
}

func (r *records) removeSite(name string) {
	r.recordRemoval(relay.RemovedSite, name, r.Sites[name].Authority.hash())
	delete(r.Sites, name)
	delete(r.Labels, name)
	delete(r.Access, name)
	delete(r.Authorities, name)
}

func (r *records) userWithKey(key string) (relay.User, bool) {
	for _, u := range r.Users {
		if u.Key == key {
			return u, true
		}
	}
	return relay.User{}, false
}

// dropOrphanedTokens removes the tokens of keys that are no longer those of administrators, since their holders could
// come back with them. A site that was only waiting for such a token goes, too.
func (r *records) dropOrphanedTokens() {
	isOrphaned := func(t tokenRecord) bool {
		if t.Issuer == "" {
			return false
		}
		issuer, _ := r.userWithKey(t.Issuer)
		return !issuer.Admin
	}
	maps.DeleteFunc(r.Invitations, func(_ string, i invitation) bool { return isOrphaned(i.Token) })
	for name, site := range r.Sites {
		switch {
		case !isOrphaned(site.Token):
		case site.Authority == "":
			r.removeSite(name)
		default:
			site.Token = tokenRecord{}
			r.Sites[name] = site
		}
	}
}

// registry keeps the records. A change counts once it is on disk, and readers never wait for the disk.
type registry struct {
	path    string
	writing sync.Mutex
	current atomic.Pointer[records]
}

func openRegistry(dir string) (*registry, error) {
	r := &registry{path: filepath.Join(dir, registryFile)}
	current, err := readRecords(r.path)
	if err != nil {
		return nil, fmt.Errorf("%w; restore it from a backup", err)
	}
	r.current.Store(current)
	return r, nil
}

// get returns the records, which must not be changed.
func (r *registry) get() *records { return r.current.Load() }

func (r *registry) update(change func(*records) error) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	next := r.get().clone()
	if err := change(next); err != nil {
		return err
	}
	next.dropOrphanedTokens()
	next.dropSettledRevocations()
	next.dropVoidApprovals()
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	if err := durable.Write(r.path, data); err != nil {
		return fmt.Errorf("the relay cannot save the change: %w", err)
	}
	r.current.Store(next)
	next.removeUnusedApprovals(filepath.Join(filepath.Dir(r.path), approvalsDir))
	return nil
}

// readJSON reads a file, if it exists.
func readJSON(path string, into any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return osfile.IgnoreMissing(err)
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("%s is damaged: %w", path, err)
	}
	return nil
}

// openKey reads the key of the relay. It creates one only for a new relay, since no site would accept another.
func openKey(dir string) (tls.Certificate, error) {
	path := filepath.Join(dir, keyFile)
	if isMissing(path) && isMissing(filepath.Join(dir, registryFile)) {
		if err := createKey(path); err != nil {
			return tls.Certificate{}, err
		}
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%w; restore it from a backup", err)
	}
	if block, _ := pem.Decode(data); block != nil {
		if key, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
			return relay.Certificate(key)
		}
	}
	return tls.Certificate{}, fmt.Errorf("%s is damaged; restore it from a backup", path)
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func createKey(path string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	return durable.Write(path, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}))
}
