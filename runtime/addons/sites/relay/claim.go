package relay

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"time"
)

// MaxVoucher is the size of a voucher in JSON.
const MaxVoucher = 400

// Claim is a cluster that dials as a site, but is not that site in the relay's records. Anybody can make one.
type Claim struct {
	// ID stands for the site, the authority and the store.
	ID   string `json:"id"`
	Site string `json:"site"`
	// Authority is the fingerprint of the certificate that has signed the manager's. Key is as in Removal.
	Authority string `json:"authority"`
	Key       string `json:"key"`
	// Voucher is that of the cluster's summary, once the relay has seen one. The relay cannot verify it.
	Voucher     json.RawMessage `json:"voucher,omitempty"`
	From        string          `json:"from"`
	LastAttempt time.Time       `json:"lastAttempt"`
	// Linked marks a successor that is not refused: the relay only lacks the record that it has replaced a box.
	Linked bool `json:"linked,omitempty"`
}

// The bodies of requests and responses about claims.
type (
	// ClaimList has what head office needs to tell lost sites from removed ones.
	ClaimList struct {
		Claims   []Claim   `json:"claims,omitempty"`
		Removals []Removal `json:"removals,omitempty"`
	}
	// AdoptRequest makes a claim the site. The labels are for a site that has none.
	AdoptRequest struct {
		Claim  string `json:"claim"`
		Labels Labels `json:"labels,omitzero"`
		// Force takes the name from the cluster, the token or the approved box that has it.
		Force bool `json:"force,omitempty"`
	}
	// RestoreTokenRequest makes an enrollment token valid that the relay has lost.
	RestoreTokenRequest struct {
		Hash    string `json:"hash"`
		Address string `json:"address"`
	}
)

// VoucherIn returns the voucher in a summary, or nil.
func VoucherIn(summary json.RawMessage) json.RawMessage {
	var s struct{ Voucher json.RawMessage }
	if json.Unmarshal(summary, &s) != nil || len(s.Voucher) > MaxVoucher {
		return nil
	}
	return s.Voucher
}

// RetriesSoon reports whether a refusal has Error.RetrySoon.
func RetriesSoon(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.RetrySoon
}

// Claims returns the claims of the last hour, and the removals.
func (c *Client) Claims(ctx context.Context) (list ClaimList, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/claims", nil, &list)
	return list, err
}

// Adopt makes the relay accept a cluster as a site. The caller has verified its voucher.
func (c *Client) Adopt(ctx context.Context, site string, r AdoptRequest) error {
	return c.call(ctx, http.MethodPost, sitePath(site)+"/adoption", r, nil)
}

// DismissClaim records that a cluster which claims to be a site stays out.
func (c *Client) DismissClaim(ctx context.Context, site, id string) error {
	return c.call(ctx, http.MethodDelete, sitePath(site)+"/claims/"+url.PathEscape(id), nil, nil)
}

// RestoreEnrollmentToken makes a token valid again, unless the relay knows that it was revoked. It can be repeated.
func (c *Client) RestoreEnrollmentToken(ctx context.Context, t Token) error {
	request := RestoreTokenRequest{Hash: Hash(t.Secret), Address: t.Address}
	return c.call(ctx, http.MethodPost, enrollmentTokenPath(t.Name)+"/restoration", request, nil)
}
