package relay

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// Revocation is an administrator's order that a site remove a user. The relay keeps it, but cannot make one.
type Revocation struct {
	User      string `json:"user"`
	Admin     string `json:"admin"`
	PublicKey []byte `json:"publicKey"` // of Admin, in PKIX
	Signature []byte `json:"signature"`
	// Cluster and Revision say where and when the administrator saw that the user was gone. If they are set, the order
	// spares Users that were created later, so that it can be repeated after any recovery.
	Cluster  string `json:"cluster,omitempty"`
	Revision int64  `json:"revision,omitempty"`
}

// IsConfirmed reports whether the user was seen to be gone.
func (r Revocation) IsConfirmed() bool { return r.Cluster != "" }

const maxRevocation = 8 << 10

// Signed returns the revocation with a signature for one site.
func (r Revocation) Signed(site string, key *ecdsa.PrivateKey) (_ Revocation, err error) {
	if r.PublicKey, err = x509.MarshalPKIXPublicKey(&key.PublicKey); err != nil {
		return r, err
	}
	r.Signature, err = ecdsa.SignASN1(rand.Reader, key, r.digest(site))
	return r, err
}

func (r Revocation) digest(site string) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "warren revocation %q %q %q %q %d", site, r.User, r.Admin, r.Cluster, r.Revision))
	return sum[:]
}

// IsSignedBy reports whether the holder of a key, given as in User.Key, has made the revocation for a site.
func (r Revocation) IsSignedBy(key, site string) bool {
	parsed, _ := x509.ParsePKIXPublicKey(r.PublicKey)
	public, ok := parsed.(*ecdsa.PublicKey)
	return ok && Hash(r.PublicKey) == key && ecdsa.VerifyASN1(public, r.digest(site), r.Signature)
}

// LeaveRevocation has the relay pass a revocation to a site, at which the user's Access must be Revoking.
// admin is the name of the client's user.
func (c *Client) LeaveRevocation(ctx context.Context, site, user, admin string) error {
	return c.sendRevocation(ctx, site, Revocation{User: user, Admin: admin})
}

// ConfirmRevocation is like LeaveRevocation for a user who was gone at a revision of a cluster, in case a backup
// brings the user back.
func (c *Client) ConfirmRevocation(ctx context.Context, site, user, admin, cluster string, revision int64) error {
	return c.sendRevocation(ctx, site, Revocation{User: user, Admin: admin, Cluster: cluster, Revision: revision})
}

func (c *Client) sendRevocation(ctx context.Context, site string, r Revocation) error {
	r, err := r.Signed(site, c.cert.PrivateKey.(*ecdsa.PrivateKey))
	if err != nil {
		return err
	}
	return c.call(ctx, http.MethodPost, sitePath(site)+"/revocations", r, nil)
}

func (l *Link) serveRevocation(w http.ResponseWriter, request *http.Request) {
	var r Revocation
	if json.NewDecoder(io.LimitReader(request.Body, maxRevocation)).Decode(&r) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	ctx, cancel := context.WithTimeout(request.Context(), requestTimeout)
	defer cancel()
	switch err := l.Revoke(ctx, r); {
	case ReasonOf(err) == Forbidden:
		w.WriteHeader(http.StatusForbidden)
	case err != nil:
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}
