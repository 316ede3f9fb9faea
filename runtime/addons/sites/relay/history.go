package relay

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// Installation says which box has become a node of which site. It outlasts the site.
type Installation struct {
	Code string `json:"code"`
	// Serial and MACs are what the box has claimed.
	Serial string    `json:"serial,omitempty"`
	MACs   []string  `json:"macs,omitempty"`
	Site   string    `json:"site"`
	Action BoxAction `json:"action"`
	Time   time.Time `json:"time"`
	// Token is the name of the box's enrollment token, or "" if that was not recorded.
	Token        string `json:"token,omitempty"`
	TokenRevoked bool   `json:"tokenRevoked,omitempty"`
}

// RemovalKind says what was removed from a relay.
type RemovalKind string

// The values of RemovalKind.
const (
	RemovedSite  RemovalKind = "site"
	RemovedUser  RemovalKind = "user"
	RemovedToken RemovalKind = "token"
	// RemovedAuthority is that of a site which has rotated it, or whose name has gone to another cluster.
	RemovedAuthority RemovalKind = "authority"
)

// Removal is what remains of a site, a user or an enrollment token.
type Removal struct {
	Kind RemovalKind `json:"kind"`
	Name string      `json:"name"`
	// Key is the hash of the user's key, the token's secret or the site's authority.
	// A site that has never connected has none.
	Key  string    `json:"key,omitempty"`
	Time time.Time `json:"time"`
}

// IsRevokedBy reports whether a removal is that of an enrollment token.
func (t Token) IsRevokedBy(r Removal) bool { return r.Kind == RemovedToken && r.Key == Hash(t.Secret) }

// InstallationList is what a relay remembers of the boxes that it has installed.
type InstallationList struct {
	// Installations has the oldest first.
	Installations []Installation `json:"installations"`
	// Unrecorded are the removed sites whose first box the relay does not know.
	Unrecorded []Removal `json:"unrecorded,omitempty"`
}

// OfSite returns the installations of a site, the oldest first.
func (l InstallationList) OfSite(site string) []Installation {
	return slices.DeleteFunc(slices.Clone(l.Installations), func(i Installation) bool { return i.Site != site })
}

// AddLost counts the removed sites that a restored relay has forgotten, together with their boxes.
func (l *InstallationList) AddLost(lost []Removal, isEnrolled map[string]bool) {
	for _, r := range lost {
		if r.Kind == RemovedSite && r.Key != "" && !isEnrolled[r.Name] {
			l.Unrecorded = append(l.Unrecorded, r)
		}
	}
}

// UsedUp says why a list may no longer approve the box with a code, a serial number or a MAC address for a site, or
// returns "". A box that is stolen and reset claims the same numbers again.
func (l InstallationList) UsedUp(name, site string) string {
	for _, i := range slices.Backward(l.OfSite(site)) {
		if i.isNamed(name) {
			return fmt.Sprintf("box %s was installed for site %s on %s", name, site, i.Time.Format(time.DateOnly))
		}
	}
	for _, r := range slices.Backward(l.Unrecorded) {
		if r.Name == site {
			return fmt.Sprintf("site %s was removed on %s", site, r.Time.Format(time.DateOnly))
		}
	}
	return ""
}

// Installations returns the boxes that were installed.
func (c *Client) Installations(ctx context.Context) (list InstallationList, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/installations", nil, &list)
	return list, err
}
