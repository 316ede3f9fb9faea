package v1

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"warren.io/warren/apis/meta"
)

// Relay makes the managers dial out to a relay, through which users reach the cluster. There is at most one, named
// "warren". It is made from a site token, and cannot be written in a manifest.
type Relay = meta.Resource[RelaySpec, RelayStatus]

// RelayName is the name of the one Relay.
const RelayName = "warren"

// RelaySpec holds the content of a site token.
type RelaySpec struct {
	// Address is HOST:PORT of the relay.
	Address string `json:"address"`
	// Fingerprint identifies the key of the relay.
	Fingerprint string `json:"fingerprint"`
	// Site is the name of this cluster at the relay.
	Site string `json:"site"`
	// TokenID identifies the token. It is not secret.
	TokenID string `json:"tokenID"`
	// Token has the secret parts of the token, under the keys enrollment and login. It is write-only.
	Token WriteOnlyTexts `json:"token,omitzero"`
	// Enrollment lets the cluster claim its name at the relay, once. It is stored encrypted, and not shown.
	Enrollment meta.Secret `json:"enrollment,omitzero"`
	// Login is the part of the token that the relay never sees. It is stored encrypted, and not shown.
	Login meta.Secret `json:"login,omitzero"`
}

// RelayStatus is written by the managers.
type RelayStatus struct {
	// Links has the link of each manager. A manager without quorum cannot update its entry.
	Links []RelayLink `json:"links,omitempty"`
	// Address is where the relay was last reached. Managers fall back to it if spec.address fails.
	Address string `json:"address,omitempty"`
	// Endorsements, in PEM, lead from former certificate authorities of the cluster to the present one. With them, a
	// relay that has missed a rotation still recognizes the cluster.
	Endorsements []string `json:"endorsements,omitempty"`
}

// RelayLink is the connection of one manager to the relay.
type RelayLink struct {
	// Node is the name of the manager.
	Node string `json:"node"`
	// State is Connected, Unreachable or Refused.
	State RelayLinkState `json:"state"`
	// Message says what has failed. A connected link has one if it uses the former address.
	Message string `json:"message,omitempty"`
	// Since is when the state began.
	Since time.Time `json:"since,omitzero"`
	// ObservedGeneration is the generation of the spec that this entry is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
}

// RelayLinkState is the state of a RelayLink.
type RelayLinkState string

// The values of RelayLinkState.
const (
	RelayConnected   RelayLinkState = "Connected"
	RelayUnreachable RelayLinkState = "Unreachable"
	RelayRefused     RelayLinkState = "Refused" // the relay answers, but does not accept this cluster
)

// RelayKind is the kind Relay.
var RelayKind = meta.Define[RelaySpec, RelayStatus](meta.Kind{
	Columns: relayColumns, UserRequests: true, UserDeletes: true,
})

// Kind implements meta.Spec.
func (*RelaySpec) Kind() string { return "Relay" }

// CheckName implements meta.NameChecker.
func (*RelaySpec) CheckName(name string) string {
	if name != RelayName {
		return "must be " + RelayName + ": a cluster has one Relay"
	}
	return ""
}

// Default implements meta.Spec.
func (*RelaySpec) Default() {}

// Validate implements meta.Spec.
func (s *RelaySpec) Validate(p *meta.Problems, at string) {
	host, port, _ := net.SplitHostPort(s.Address)
	if n, err := strconv.ParseUint(port, 10, 16); host == "" || err != nil || n == 0 {
		p.Add(at+".address", "%q is not an address; write HOST:PORT, like relay.example.org:443", s.Address)
	}
	if len(s.Fingerprint) != fingerprintSize {
		p.Add(at+".fingerprint", "must have %d characters", fingerprintSize)
	}
	if why := meta.CheckName(s.Site); why != "" {
		p.Add(at+".site", "%s", why)
	}
}

// Secrets implements meta.SecretHolder.
func (s *RelaySpec) Secrets() map[string]*meta.Secret {
	return map[string]*meta.Secret{"spec.enrollment": &s.Enrollment, "spec.login": &s.Login}
}

// Redact implements meta.Redacter.
func (s *RelaySpec) Redact() { s.Token = WriteOnlyTexts{} }

// Prepare implements meta.Preparer. It moves a token to the encrypted fields, or keeps the stored one.
func (s *RelaySpec) Prepare(old any, p *meta.Problems) {
	given := s.Token.Values
	s.Token = WriteOnlyTexts{}
	was, _ := old.(*RelaySpec)
	switch {
	case given["enrollment"] != "":
		s.Enrollment = meta.Secret{Plain: []byte(given["enrollment"])}
		s.Login = meta.Secret{}
		if login := given["login"]; login != "" {
			s.Login.Plain = []byte(login)
		}
	case was == nil:
		p.Add("spec.token", "is required; warrenctl site add prints one")
	case s.Site != was.Site, s.Fingerprint != was.Fingerprint, s.TokenID != was.TokenID:
		p.Add("spec.token", "is required to change anything but the address; warrenctl site add prints one")
	default:
		s.Enrollment, s.Login = was.Enrollment, was.Login
	}
}

var relayColumns = []meta.Column{
	column("SITE", func(r *Relay, _ time.Time) string { return r.Spec.Site }),
	column("ADDRESS", func(r *Relay, _ time.Time) string { return r.Spec.Address }),
	column("CONNECTED", func(r *Relay, _ time.Time) string {
		connected := 0
		for _, l := range r.Status.Links {
			if l.State == RelayConnected && l.ObservedGeneration == r.Metadata.Generation {
				connected++
			}
		}
		return fmt.Sprintf("%d/%d", connected, len(r.Status.Links))
	}),
	column("AGE", func(r *Relay, now time.Time) string { return Age(r.Metadata.Created, now) }),
	column("MESSAGE", func(r *Relay, _ time.Time) string {
		for _, l := range r.Status.Links {
			if l.Message != "" {
				return l.Node + ": " + l.Message
			}
		}
		return ""
	}),
}
