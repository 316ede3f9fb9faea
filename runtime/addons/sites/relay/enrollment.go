package relay

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// BoxProtocol is JSON, one value on a line: a BoxOffer from the relay, a BoxReport from the box. An empty line from
// the relay is a ping, which the box answers with another.
const BoxProtocol = "warren-box/1"

// Limits of what passes through a relay for a box, in bytes.
const (
	MaxApproval = 2 << 20
	MaxProgress = 16 << 10
)

// BoxIdentity is what a box says about itself. Only its keys are proven.
type BoxIdentity struct {
	Serial  string   `json:"serial,omitempty"`
	MACs    []string `json:"macs,omitempty"`
	Release string   `json:"release,omitempty"`
	// EncryptionKey is the X25519 key for approvals. OfficeKey is the one that they have to be signed with.
	EncryptionKey []byte `json:"encryptionKey"`
	OfficeKey     string `json:"officeKey"`
}

// BoxHello opens the connection of a box. The box is known by the key of its certificate.
type BoxHello struct {
	BoxIdentity
	// Secret is that of the enrollment token. An approved box no longer needs it.
	Secret string `json:"secret"`
	// SiteToken is the hash of the secret with which the box would claim a site. Since the box chooses it, an approval
	// can be repeated without spoiling the token of an earlier one.
	SiteToken string `json:"siteToken"`
	// Approval is the ID of the newest approval that the box has received.
	Approval int64 `json:"approval,omitempty"`
	// Installed is set by a box that is a node already, and only has its last reports to make.
	Installed bool `json:"installed,omitempty"`
	// Probe, with Installed, only asks whether the token is valid.
	Probe bool `json:"probe,omitempty"`
}

// BoxOffer is the relay's present approval of a box. The ID is 0 if there is none.
type BoxOffer struct {
	ID int64 `json:"id,omitempty"`
	// Sealed is left out if the box has it.
	Sealed []byte `json:"sealed,omitempty"`
	// Address is the one that the relay advertises.
	Address string `json:"address,omitempty"`
}

// BoxState says how far a box has come.
type BoxState string

// The values of BoxState.
const (
	BoxWaiting    BoxState = "Waiting"
	BoxApproved   BoxState = "Approved" // the box has not confirmed it yet
	BoxInstalling BoxState = "Installing"
	BoxFailed     BoxState = "Failed" // the box keeps trying
	BoxDone       BoxState = "Done"
)

// BoxAction is what a box is approved for.
type BoxAction string

// The values of BoxAction.
const (
	FoundSite   BoxAction = "Found"
	JoinSite    BoxAction = "Join"
	ReplaceSite BoxAction = "Replace"
)

// BoxReport is the state of an approval.
type BoxReport struct {
	Approval int64    `json:"approval,omitempty"`
	State    BoxState `json:"state"`
	// Installed is set once the box can no longer give up its approval.
	Installed bool `json:"installed,omitempty"`
	// Progress is encrypted for head office.
	Progress []byte `json:"progress,omitempty"`
}

// Box is what a relay knows of a box.
type Box struct {
	Code string `json:"code"`
	// Key is the SHA-256 of the public key of its certificate, in hex.
	Key string `json:"key"`
	BoxIdentity
	BoxReport
	Site      string    `json:"site,omitempty"`
	Action    BoxAction `json:"action,omitempty"`
	Connected bool      `json:"connected"`
	// From is the IP address from which it has connected, and Since when it did so first.
	From  string    `json:"from,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// Address is the one of the relay that it has dialed.
	Address string `json:"address,omitempty"`
	// Version changes with the report and the connection.
	Version string `json:"version"`
}

// The bodies of requests and responses about boxes.
type (
	// ApproveRequest stores an approval. For a new site or a successor, it also makes the box's token that of the site.
	ApproveRequest struct {
		BoxOffer
		Site   string    `json:"site"`
		Action BoxAction `json:"action"`
		Labels Labels    `json:"labels,omitzero"`
		// Force lets a box replace a site that is connected, or connects again.
		Force bool `json:"force,omitempty"`
	}
	// BoxList has all boxes, by code.
	BoxList struct {
		Boxes []Box `json:"boxes"`
	}
	// EnrollmentToken describes a token that lets boxes wait.
	EnrollmentToken struct {
		Name      string    `json:"name"`
		CreatedBy string    `json:"createdBy"`
		Created   time.Time `json:"created"`
		// Address is that of the relay in the token.
		Address string `json:"address,omitempty"`
	}
	// EnrollmentTokenList has all enrollment tokens, by name.
	EnrollmentTokenList struct {
		Tokens []EnrollmentToken `json:"tokens"`
	}
)

func boxPath(code string) string { return "/v1/boxes/" + url.PathEscape(code) }

func enrollmentTokenPath(name string) string { return "/v1/enrollment-tokens/" + url.PathEscape(name) }

// Boxes returns the boxes that wait, and those that were approved recently.
func (c *Client) Boxes(ctx context.Context) ([]Box, error) {
	var list BoxList
	err := c.call(ctx, http.MethodGet, "/v1/boxes", nil, &list)
	return list.Boxes, err
}

// AwaitBox returns a box once it has another version, or after a while.
func (c *Client) AwaitBox(ctx context.Context, code, version string) (b Box, err error) {
	err = c.call(ctx, http.MethodGet, boxPath(code)+"?after="+url.QueryEscape(version), nil, &b)
	return b, err
}

// Approve stores an approval, which the relay hands to the box at once or when it is back.
func (c *Client) Approve(ctx context.Context, code string, r ApproveRequest) error {
	return c.call(ctx, http.MethodPut, boxPath(code)+"/approval", r, nil)
}

// CancelApproval lets a box wait again, unless it is installed already.
func (c *Client) CancelApproval(ctx context.Context, code string) error {
	return c.call(ctx, http.MethodDelete, boxPath(code)+"/approval", nil, nil)
}

// CreateEnrollmentToken returns a token with which any number of boxes can wait.
func (c *Client) CreateEnrollmentToken(ctx context.Context, name string) (Token, error) {
	return c.token(ctx, BoxToken, name, enrollmentTokenPath(name), nil)
}

// EnrollmentTokens returns all enrollment tokens.
func (c *Client) EnrollmentTokens(ctx context.Context) ([]EnrollmentToken, error) {
	var list EnrollmentTokenList
	err := c.call(ctx, http.MethodGet, "/v1/enrollment-tokens", nil, &list)
	return list.Tokens, err
}

// RevokeEnrollmentToken removes a token, and the boxes that wait with it.
func (c *Client) RevokeEnrollmentToken(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, enrollmentTokenPath(name), nil, nil)
}
