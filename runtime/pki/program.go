package pki

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// ProgramToken is the credential of a program: warrencred1.PIN.NAME.SECRET, and optionally ~ROUTE.
// It accompanies each call. The route tells warrenctl where the cluster is, and means nothing to the server.
type ProgramToken struct{ Pin, Name, Secret, Route string }

// ProgramTokenPrefix is how the text of a ProgramToken begins.
const ProgramTokenPrefix = "warrencred1."

// ErrProgramToken means that a text is not a ProgramToken. It quotes nothing, since the text may be a secret.
var ErrProgramToken = errors.New("not a complete credential; expected warrencred1.PIN.NAME.SECRET, " +
	"from warrenctl token create --program NAME")

// ParseProgramToken parses the result of Encode.
func ParseProgramToken(text string) (ProgramToken, error) {
	text, route, _ := strings.Cut(strings.TrimSpace(text), "~")
	text, hasPrefix := strings.CutPrefix(text, ProgramTokenPrefix)
	parts := strings.Split(text, ".")
	last := len(parts) - 1
	if !hasPrefix || last < 2 {
		return ProgramToken{}, ErrProgramToken
	}
	t := ProgramToken{Pin: parts[0], Name: strings.Join(parts[1:last], "."), Secret: parts[last], Route: route}
	if len(t.Pin) != pinSize || len(t.Secret) != pinSize || meta.CheckName(t.Name) != "" {
		return ProgramToken{}, ErrProgramToken
	}
	return t, nil
}

// Encode returns the credential as text.
func (t ProgramToken) Encode() string {
	return strings.TrimSuffix(ProgramTokenPrefix+t.Pin+"."+t.Name+"."+t.Secret+"~"+t.Route, "~")
}

// hashed returns the token whose hash is stored. No secret of a join or a login has a dot, so a
// credential cannot pass for one of those.
func (t ProgramToken) hashed() Token { return Token{Secret: t.Secret + ".program"} }

// Matches reports whether a stored token is this credential.
func (t ProgramToken) Matches(stored *v1.Token) bool {
	return stored != nil && v1.IsCredential(stored) && t.hashed().matches(stored.Spec.Hash)
}

// TLS returns how to connect to a manager: without a certificate, and only if the credential names its authority.
func (t ProgramToken) TLS() *tls.Config { return (&JoinRequest{pin: t.Pin, clock: systemClock}).TLS() }

// RelayKey returns the key by which a relay knows the credential. The secret cannot be computed from it.
func (t ProgramToken) RelayKey() *ecdsa.PrivateKey {
	for seed := sha256.Sum256([]byte(t.Secret + ".relay")); ; seed = sha256.Sum256(seed[:]) {
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), seed[:]); err == nil { // all but one in 2^32 are keys
			return key
		}
	}
}

// CreateProgramToken creates a credential with the role and the project of a spec. A ttl of 0 means no expiry.
// It returns the text, which is not stored.
func (d *Issuer) CreateProgramToken(
	ctx context.Context, by Author, name string, spec v1.TokenSpec, ttl time.Duration,
) (string, *v1.Token, error) {
	random := NewToken(pinOf(d.ca.cert.Raw))
	token := ProgramToken{Pin: random.Pin, Name: name, Secret: random.Secret}
	t := meta.New[v1.Token](name)
	by.annotate(t)
	t.Metadata.Created, t.Metadata.Generation = d.now().UTC(), 1
	t.Spec = spec
	t.Spec.Default()
	t.Spec.Hash, t.Spec.Expires = token.hashed().Hash(), v1.NoExpiry()
	if ttl != 0 {
		t.Spec.Expires = t.Metadata.Created.Add(ttl).Truncate(time.Second)
	}
	var p meta.Problems
	if v1.IsCredential(t) {
		t.Validate(&p)
	} else {
		p.Add("program", "takes the role metrics, viewer, technician, operator or admin, and neither a user nor uses")
	}
	if ttl != 0 && (ttl < time.Minute || ttl > v1.MaxTokenTTL) {
		p.Add("ttl", "must be 1m to %s, or left out for no expiry, not %s", v1.MaxTokenTTL, ttl)
	}
	if err := p.Err(); err != nil {
		return "", nil, fmt.Errorf("create credential: %w", err)
	}
	err := d.invite(ctx, t)
	if errors.Is(err, store.ErrConflict) {
		return "", nil, fmt.Errorf("%w: there is already a token %s\ntry: another name, or first warrenctl token revoke %[2]s",
			store.ErrConflict, name)
	}
	if err != nil {
		return "", nil, fmt.Errorf("create credential: %w", err)
	}
	return token.Encode(), t, nil
}

// RecordAuthorities changes a client's configuration so that the returned function has the authorities, in PEM, that
// the last verified manager has presented.
func RecordAuthorities(c *tls.Config) func() string {
	var last atomic.Value
	last.Store("")
	verify := c.VerifyConnection
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if verify != nil {
			if err := verify(s); err != nil {
				return err
			}
		}
		last.Store(encodeCerts(presentedAuthorities(s.PeerCertificates)))
		return nil
	}
	return func() string { return last.Load().(string) }
}
