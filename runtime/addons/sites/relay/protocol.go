// Package relay has the protocol of a relay, and both of its clients: a manager's Link, and a user's Client.
// See hack/design/sites.md#the-relay.
//
// Sites, relays and users upgrade independently. So routes, fields and reasons are only ever added, and each side
// ignores the fields that it does not know.
package relay

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy/batches"
)

// The protocols to which a connection is upgraded.
const (
	LinkProtocol   = "warren-link/1"   // HTTP/2, in which the relay is the client
	StreamProtocol = "warren-stream/1" // the bytes of a TLS connection to a manager
)

// What a relay requests from a manager over its link.
const (
	ReportsPath = "/v1/reports" // GET: a Report on each line
	StreamPath  = "/v1/stream"  // POST: the two bodies are a connection to the API
	FromHeader  = "Warren-From" // the IP address of the user

	RevocationPath = "/v1/revocation" // POST: a Revocation; the status 503 asks for it again
)

// Limits and times of a link.
const (
	// MaxSummary is the size of a summary in bytes.
	MaxSummary = 4 << 10
	// MaxStreams is the number of connections to one manager.
	MaxStreams = 128
	// StreamWindow is how much of a stream may be under way: 300 Mbit/s at a round trip of 100 ms.
	StreamWindow = 4 << 20
	// LinkWindow has room for all streams and the reports, so that stalled streams never hold up another.
	LinkWindow = (MaxStreams + 2) * StreamWindow
	// PingAfter is the silence after which a manager pings. Proxies often close a connection after 60 s.
	PingAfter = 45 * time.Second
)

// Hello opens a link. The name of the manager is in its certificate.
type Hello struct {
	Site string `json:"site"`
	// Secret is that of the site token. A locked manager cannot send it, and only the first link needs it.
	Secret string `json:"secret,omitempty"`
	// Store tells a cluster from its restored copies. Revision is higher in a copy than in its original.
	Store    string `json:"store"`
	Revision int64  `json:"revision"`
	// Succession is set by a machine that has replaced another.
	Succession *pki.SuccessionNotice `json:"succession,omitempty"`
	// Voucher is that of the summary, for a relay that has lost the site. Vouches is always set, or a relay of the
	// last release would open a link to look for it.
	Voucher json.RawMessage `json:"voucher,omitempty"`
	Vouches bool            `json:"vouches,omitempty"`
}

// Report is what a manager says about itself when it connects, and whenever that changes.
type Report struct {
	Quorum bool `json:"quorum,omitempty"`
	// Spare is set by a standby or a witness.
	Spare bool `json:"spare,omitempty"`
	// Summary describes the site. The relay does not interpret it.
	Summary json.RawMessage `json:"summary,omitempty"`
}

// SiteState says whether a site can be reached.
type SiteState string

// The values of SiteState.
const (
	SitePending   SiteState = "Pending" // its token has not been used
	SiteConnected SiteState = "Connected"
	SiteSilent    SiteState = "Silent"
)

// Site is what a relay knows of a cluster.
type Site struct {
	Name  string    `json:"name"`
	State SiteState `json:"state"`
	// LastContact is when the relay last received anything from the site, by the relay's clock.
	LastContact time.Time `json:"lastContact,omitzero"`
	// Summary is that of the first link that has one, or else the last one that the site has sent.
	Summary json.RawMessage `json:"summary,omitempty"`
	// Links are in the order in which the relay tries them.
	Links  []LinkInfo `json:"links,omitempty"`
	Labels Labels     `json:"labels,omitzero"`
	// Access says, by user, what was granted or is being revoked. Limited users get only their own entry.
	Access map[string]Access `json:"access,omitempty"`
	// Address is the one of the relay that the site has dialed last.
	Address string `json:"address,omitempty"`
	// Adopted is when an administrator took the site back, unless it has used a token since.
	Adopted time.Time `json:"adopted,omitzero"`
	// ReturnedBoxes are the replaced machines that may have unsaved data, until an administrator dismisses them.
	ReturnedBoxes []ReturnedBox `json:"returnedBoxes,omitempty"`
	// RebootTurn is Go, Stopped or Lost, and otherwise absent.
	RebootTurn batches.Verdict `json:"rebootTurn,omitempty"`
	// SignedAuthority is only for limited users.
	SignedAuthority SignedAuthority `json:"signedAuthority,omitzero"`
}

// Labels are those of a site. The relay does not interpret Proof.
type Labels struct {
	Values map[string]string `json:"values,omitempty"`
	Proof  string            `json:"proof,omitempty"`
}

// Access is the relay's record of a user at a site. It opens nothing at the site itself.
type Access string

// The values of Access.
const (
	NoAccess Access = ""
	Granted  Access = "Granted"
	Revoking Access = "Revoking" // the site may still have the user
)

// LinkInfo describes the link of one manager.
type LinkInfo struct {
	// Node is the name for Client.Dial: that of the manager, and for a twin NAME@STORE.
	Node string `json:"node"`
	// Twin is set if the manager has another store than the first link: one cluster was restored from the other.
	Twin bool `json:"twin,omitempty"`
	// From is the IP address from which it has connected.
	From string `json:"from"`
	Report
}

// User may list the sites of a relay and connect to them.
type User struct {
	Name string `json:"name"`
	// Key is the SHA-256 of the user's public key, in hex.
	Key string `json:"key"`
	// Admin allows adding and removing sites and users.
	Admin bool `json:"admin,omitempty"`
	// Limited hides the sites at which the user's Access is not Granted, and the other users.
	Limited bool `json:"limited,omitempty"`
	// Proof comes from the user's login, and Grant from an administrator. The relay does not interpret them.
	Proof string `json:"proof,omitempty"`
	Grant string `json:"grant,omitempty"`
}

// The bodies of requests and responses.
type (
	// LoginRequest redeems an invitation for the key of the connection.
	LoginRequest struct {
		Secret string `json:"secret"`
		Name   string `json:"name,omitempty"` // used if the invitation has none
		Proof  string `json:"proof,omitempty"`
	}
	// Identity is a person by the name that sites know.
	Identity struct {
		Name   string `json:"name"`
		SignOn bool   `json:"signOn,omitempty"`
	}
	// InviteRequest asks for a user token.
	InviteRequest struct {
		Admin bool `json:"admin,omitempty"`
	}
	// GrantRequest sets User.Grant.
	GrantRequest struct {
		Grant string `json:"grant"`
	}
	// AccessRequest sets a user's entry in Site.Access.
	AccessRequest struct {
		Sites  []string `json:"sites"`
		Access Access   `json:"access"`
	}
	// AddSiteRequest asks for a site token.
	AddSiteRequest struct {
		Replace bool `json:"replace,omitempty"`
	}
	// TokenResponse has the parts of a new token that the client does not know.
	TokenResponse struct {
		Secret  string `json:"secret"`
		Address string `json:"address"`
	}
	// SiteList has all sites, by name.
	SiteList struct {
		Sites []Site `json:"sites"`
	}
	// UserList has all users, by name.
	UserList struct {
		Users []User `json:"users"`
	}
)

// Reason says why a request has failed.
type Reason string

// The values of Reason.
const (
	Unreachable     Reason = "Unreachable"     // no relay with the expected key has answered
	Unauthenticated Reason = "Unauthenticated" // the relay does not know the key or the token
	Forbidden       Reason = "Forbidden"       // only administrators may do it
	NotFound        Reason = "NotFound"        // there is no such site or user, or it was removed
	Exists          Reason = "Exists"
	Invalid         Reason = "Invalid"
	Pending         Reason = "Pending"     // the site has never connected
	Silent          Reason = "Silent"      // the site, or the wanted manager, is not connected or does not answer
	Unsupported     Reason = "Unsupported" // the relay is too old to have the route
	Internal        Reason = "Internal"
)

// Error is a failure with a reason. It is also the body of a response that is not successful.
type Error struct {
	Reason  Reason `json:"reason"`
	Message string `json:"message"`
	// Succession is for a manager that was replaced. The relay only passes it on.
	Succession *pki.SuccessionNotice `json:"succession,omitempty"`
	// RetrySoon is for a manager that an administrator may be about to adopt.
	RetrySoon bool `json:"retrySoon,omitempty"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an Error.
func Errorf(reason Reason, format string, args ...any) error {
	return &Error{Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// SuccessionOf returns the notice that came with a refusal, or nil. It is not verified.
func SuccessionOf(err error) *pki.SuccessionNotice {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Succession
	}
	return nil
}

// ReasonOf returns the reason of an error, or "" if it has none.
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return ""
}

// IsRevoked reports whether a relay no longer knows the user or the site, so that waiting does not help.
func IsRevoked(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.IsRevoked()
}

// IsRevoked is like the function of that name. Package client asks for it.
func (e *Error) IsRevoked() bool { return e.Reason == Unauthenticated || e.Reason == NotFound }
