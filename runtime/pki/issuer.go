package pki

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Issuer creates tokens, and issues certificates to machines and people that have one.
type Issuer struct {
	ca    pair
	dir   string
	store store.Store
	now   func() time.Time
}

// OpenIssuer opens the authority in dir. s is the store without admission.
func OpenIssuer(dir string, s store.Store, now func() time.Time) (*Issuer, error) {
	ca, err := openAuthority(dir)
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	return &Issuer{ca: ca, dir: dir, store: s, now: now}, nil
}

// CreateToken creates a token, for a certain user unless that is "". It returns the text, which is not stored.
func (d *Issuer) CreateToken(ctx context.Context, user string, role v1.Role, ttl time.Duration, uses int) (text string, t *v1.Token, err error) {
	return d.CreateTokenFor(ctx, v1.TokenSpec{User: user, Role: role, Uses: uses}, ttl)
}

// CreateTokenFor is like CreateToken, for the user, role, project and uses of a spec.
func (d *Issuer) CreateTokenFor(ctx context.Context, spec v1.TokenSpec, ttl time.Duration) (text string, t *v1.Token, err error) {
	return d.CreateTokenBy(ctx, Author{}, spec, ttl)
}

// CreateTokenBy is like CreateTokenFor, for a token that ends with the rights of its author.
func (d *Issuer) CreateTokenBy(ctx context.Context, by Author, spec v1.TokenSpec, ttl time.Duration) (text string, t *v1.Token, err error) {
	token := NewToken(pinOf(d.ca.cert.Raw))
	t = meta.New[v1.Token](token.ID)
	now := d.now().UTC()
	by.annotate(t)
	spec, err = d.withLimit(ctx, spec)
	if err != nil {
		return "", nil, fmt.Errorf("create token: %w", err)
	}
	t.Spec = spec
	t.Spec.Hash, t.Spec.Expires = token.forRole(spec.Role).Hash(), now.Add(ttl).Truncate(time.Second)
	t.Spec.Role, t.Spec.ManagerMode = v1.ParseRole(string(spec.Role))
	t.Metadata.Created, t.Metadata.Generation = now, 1
	var p meta.Problems
	if t.Validate(&p); ttl < time.Minute || ttl > v1.MaxTokenTTL {
		p.Add("ttl", "must be 1m to %s, not %s", v1.MaxTokenTTL, ttl)
	}
	if v1.IsCredential(t) { // which Validate accepts
		p.Add("spec.uses", "must be 1 to %d, not 0", v1.MaxTokenUses)
	}
	if err := p.Err(); err != nil {
		return "", nil, fmt.Errorf("create token: %w", err)
	}
	if err := d.invite(ctx, t); err != nil {
		return "", nil, fmt.Errorf("create token: %w", err)
	}
	return token.String(), t, nil
}

// maxRetries are needed to count a use of a token while others use it.
const maxRetries = 20

// Join admits a machine as a node: it counts the use of the token and creates the Node in one commit. If the answer is lost, the machine
// can ask again with the same key, which costs no further use.
func (d *Issuer) Join(ctx context.Context, text, name, address string, csr []byte) (cert []byte, role v1.Role, err error) {
	token, err := ParseToken(text)
	if err != nil {
		return nil, "", fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	if why := meta.CheckName(name); why != "" {
		return nil, "", fmt.Errorf("%w: node name %s", store.ErrForbidden, why)
	}
	key, err := publicKeyOf(csr)
	if err != nil {
		return nil, "", fmt.Errorf("%w: certificate request: %w", store.ErrForbidden, err)
	}
	if err := d.checkCurrent(ctx); err != nil {
		return nil, "", err
	}
	err = store.RetryOnConflict(1+maxRetries, func() (err error) {
		role, err = d.admitNode(ctx, token, name, address, key)
		return err
	})
	if err != nil {
		return nil, "", err
	}
	cert, err = d.signCertificate(name, role, key)
	return cert, role, err
}

func tokenRefused(format string, args ...any) error {
	return fmt.Errorf("%w: "+format+"\ntry: a new one from warrenctl token create on a manager", append([]any{store.ErrForbidden}, args...)...)
}

// admitNode checks the token and the name, and records both.
func (d *Issuer) admitNode(ctx context.Context, token Token, name, address string, key *ecdsa.PublicKey) (v1.Role, error) {
	t, err := d.findToken(ctx, token)
	if err != nil {
		return "", err
	}
	if t.Spec.Role.IsUserRole() {
		return "", fmt.Errorf("%w: token %s is for a user, not for a machine\ntry: warrenctl login HOST:PORT --token TOKEN", store.ErrForbidden, token.ID)
	}
	if t.Spec.Role == v1.RoleManager && address == "" {
		return "", fmt.Errorf("%w: a manager needs an address at which the others reach it\ntry: the same command with --listen HOST:PORT", store.ErrForbidden)
	}
	id, err := keyFingerprint(key)
	if err != nil {
		return "", err
	}
	o, err := d.store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: name})
	switch {
	case err == nil && o.(*v1.Node).Status.Identity == id && o.(*v1.Node).Spec.Role == t.Spec.Role:
		// With another role, a demoted manager would get the authority's key again for the token that it has used up.
		return t.Spec.Role, nil
	case err == nil:
		return "", fmt.Errorf("%w: the node name %q is taken in this cluster\ntry: the same command with --node-name and another name; or, if that machine is gone for good, first warrenctl node rm %s on a manager", store.ErrForbidden, name, name)
	case !errors.Is(err, store.ErrNotFound):
		return "", err
	}
	if err := d.checkAuthor(ctx, t); err != nil {
		return "", err
	}
	used, err := countUse(t)
	if err != nil {
		return "", err
	}
	n := meta.New[v1.Node](name)
	n.Metadata.Created, n.Metadata.Generation = d.now().UTC(), 1
	n.Status.Identity, n.Spec.Role = id, t.Spec.Role // in the spec, since nodes write their status and could make themselves managers
	n.Spec.ManagerMode = t.Spec.ManagerMode
	noteInviter(n, t)
	_, err = d.store.Commit(ctx, store.UpdateOp(used), store.CreateOp(n))
	return t.Spec.Role, err
}

// countUse returns the token with one more use.
func countUse(t *v1.Token) (*v1.Token, error) {
	if t.Status.Used >= t.Spec.Uses {
		return nil, tokenRefused("token %s has already been used %d of %d times", t.Metadata.Name, t.Status.Used, t.Spec.Uses)
	}
	used := t.Clone().(*v1.Token)
	used.Status.Used++
	return used, nil
}

func (d *Issuer) findToken(ctx context.Context, token Token) (*v1.Token, error) {
	if believed, err := readTrustBundle(d.dir); err != nil || !slices.Contains(v1.Fingerprints(encodeCerts(believed)), token.Pin) {
		return nil, tokenRefused("the token belongs to another cluster, or to an authority that was replaced")
	}
	o, err := d.store.Get(ctx, meta.Key{Kind: v1.TokenKind.Name, Name: token.ID})
	if errors.Is(err, store.ErrNotFound) {
		return nil, tokenRefused("token %s does not exist: it was revoked, or expired long ago", token.ID)
	}
	if err != nil {
		return nil, err
	}
	t := o.(*v1.Token)
	if !token.forRole(t.Spec.Role).matches(t.Spec.Hash) {
		return nil, tokenRefused("token %s has the wrong secret", token.ID)
	}
	switch now := d.now(); {
	case !now.Before(t.Spec.Expires):
		return nil, tokenRefused("token %s expired at %s", token.ID, t.Spec.Expires.UTC().Format(time.RFC3339))
	case t.Status.Expired:
		return nil, tokenRefused("token %s has expired", token.ID)
	case t.Metadata.Created.After(now.Add(backdate)) && !systemClock.Behind(): // it would be valid for that much longer
		return nil, tokenRefused("token %s was created in the future, at %s, and this manager's clock says %s: one of the two clocks is wrong",
			token.ID, t.Metadata.Created.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return t, nil
}

// Renew issues a new certificate to a node that has shown one: for the key with which it joined, with the role that it has in its spec.
func (d *Issuer) Renew(ctx context.Context, name string, csr []byte) (cert []byte, role v1.Role, err error) {
	key, err := publicKeyOf(csr)
	if err != nil {
		return nil, "", fmt.Errorf("%w: certificate request: %w", store.ErrForbidden, err)
	}
	if err := d.checkCurrent(ctx); err != nil {
		return nil, "", err
	}
	o, err := d.store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: name})
	if errors.Is(err, store.ErrNotFound) {
		return nil, "", fmt.Errorf("%w: renew certificate of node %s: it was removed", store.ErrForbidden, name)
	}
	if err != nil {
		return nil, "", err
	}
	n := o.(*v1.Node)
	if id, err := keyFingerprint(key); err != nil || n.Status.Identity != id {
		return nil, "", fmt.Errorf("%w: renew certificate of node %s: the key is not the one that it joined with", store.ErrForbidden, name)
	}
	if role = v1.RoleWorker; n.Spec.Role == v1.RoleManager {
		role = v1.RoleManager
	}
	cert, err = d.signCertificate(name, role, key)
	return cert, role, err
}

// ExportAuthority returns what a new manager needs to open the authority. If managers start locked, the unlock key is included only if
// fresh is set.
func (d *Issuer) ExportAuthority(fresh bool) ([]byte, error) { return exportAuthority(d.dir, fresh) }

// checkCurrent refuses to sign if the cluster has another authority now, of which this manager has not heard yet.
func (d *Issuer) checkCurrent(ctx context.Context) error {
	o, err := d.store.Get(ctx, meta.Key{Kind: v1.AuthorityKind.Name, Name: v1.AuthorityName})
	if errors.Is(err, store.ErrNotFound) {
		return nil // it is not sealed yet
	}
	if err != nil {
		return err
	}
	if signs := v1.Fingerprints(o.(*v1.Authority).Spec.Certificate); len(signs) > 0 && signs[0] != pinOf(d.ca.cert.Raw) {
		err = store.Unavailablef("the authority is being replaced")
	}
	return err
}

func (d *Issuer) signCertificate(name string, role v1.Role, key *ecdsa.PublicKey) ([]byte, error) {
	c, err := sign(d.ca, nodeTemplate(name, role, d.now()), key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate of %s: %w", name, err)
	}
	return c.Raw, systemClock.save(d.dir)
}

// publicKeyOf returns the key of a certificate request, which proves that its sender has the private key.
func publicKeyOf(csr []byte) (*ecdsa.PublicKey, error) {
	r, err := x509.ParseCertificateRequest(csr)
	if err != nil {
		return nil, err
	}
	if err := r.CheckSignature(); err != nil {
		return nil, err
	}
	key, ok := r.PublicKey.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, errors.New("the key is not ECDSA P-256")
	}
	return key, nil
}

// NewSigningKey makes a key for one statement in the name of the cluster, with a certificate. With that, others can verify later, and
// offline, that the cluster's authority has confirmed the key. No node or user has such a certificate.
func NewSigningKey(dir, node string) (*x509.Certificate, crypto.Signer, error) {
	ca, err := openAuthority(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	t := template(node, "")
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageDigitalSignature, []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}
	p, err := issue(ca, t)
	return p.cert, p.key, err
}

// VerifySigner fails unless one of the authorities, in PEM, has confirmed the key of a statement at some time.
func VerifySigner(authorities string, cert *x509.Certificate, at time.Time) error {
	all, err := parseCerts(authorities)
	if err != nil {
		return fmt.Errorf("authorities of the cluster: %w", err)
	}
	_, err = cert.Verify(x509.VerifyOptions{Roots: certPool(all...), CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning}})
	if unknown := (x509.UnknownAuthorityError{}); errors.As(err, &unknown) {
		return ErrWrongCluster
	}
	return err
}
