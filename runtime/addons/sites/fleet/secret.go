// Package fleet has what head office and its sites exchange through a relay that neither of them trusts: the first
// users of a site, the proof of its authority, and its summary. See hack/design/sites.md.
package fleet

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
)

// Secret is shared by the users of a relay, who pass it on in invitations. Neither the relay nor a site ever sees it.
// It opens nothing: it only authenticates the public keys that travel through the relay.
type Secret string

// NewSecret returns the secret for the first user of a relay.
func NewSecret() Secret { return Secret(strings.ToLower(rand.Text())) }

// mac authenticates a list of words, the first of which says what they mean. It has 160 bits.
func mac[K ~string](key K, words ...string) string {
	h := hmac.New(sha256.New, []byte(key))
	for _, word := range words {
		_, _ = fmt.Fprintf(h, "%d:%s", len(word), word)
	}
	return strings.ToLower(base32.StdEncoding.EncodeToString(h.Sum(nil)[:20]))
}

func equal(a, b string) bool { return hmac.Equal([]byte(a), []byte(b)) }

const separator = "~"

var errDamaged = errors.New("the token is damaged or incomplete; copy all of it again")

// join appends a checksum, because a token with a wrong character would otherwise work and lock its owner out.
func join(fields ...string) string {
	return strings.Join(fields, separator) + separator + mac("checksum", fields...)[:6]
}

func split(text string) ([]string, error) {
	fields := strings.Split(text, separator)
	fields = fields[:len(fields)-1]
	if len(fields) == 0 || join(fields...) != text {
		return nil, errDamaged
	}
	return fields, nil
}

// Invitation returns the secret as the Login of a user token.
func (s Secret) Invitation() string { return join(string(s)) }

// ParseInvitation is the reverse of Invitation.
func ParseInvitation(text string) (Secret, error) {
	fields, err := split(text)
	if err != nil {
		return "", err
	}
	return Secret(fields[0]), nil
}

// Proof returns what shows to colleagues that a key is that of an invited user, and not one of the relay's making.
func (s Secret) Proof(name, key string) string { return mac(s, "user", name, key) }

// Proves reports whether a user has a valid Proof.
func (s Secret) Proves(u relay.User) bool {
	return equal(u.Proof, s.Proof(u.Name, u.Key)) || equal(u.Proof, s.OnlyFor(u.Name).Proof(u.Name, u.Key))
}

// OnlyFor returns a secret that can make the Proof of one user, and nothing else.
func (s Secret) OnlyFor(user string) Secret { return Secret(mac(s, "invited", user)) }

// Grant returns the record that gives a user a role at the sites that are added from now on.
func (s Secret) Grant(u relay.User, role v1.Role) string {
	return string(role) + separator + mac(s, "grant", u.Name, u.Key, string(role))
}

// Granted returns the role in a user's Grant, or "" if there is no valid one.
func (s Secret) Granted(u relay.User) v1.Role {
	role, _, _ := strings.Cut(u.Grant, separator)
	if !equal(u.Grant, s.Grant(u, v1.Role(role))) {
		return ""
	}
	return v1.Role(role)
}

// Label returns the labels of a site with their proof. They direct commands and grants, so the relay must not make any.
func (s Secret) Label(site string, values map[string]string) relay.Labels {
	words := []string{"labels", site}
	for _, key := range meta.SortedKeys(values) {
		words = append(words, key, values[key])
	}
	return relay.Labels{Values: values, Proof: mac(s, words...)}
}

// ProvesLabels reports whether a site has no labels but those that a colleague has given it.
func (s Secret) ProvesLabels(site relay.Site) bool {
	labels := site.Labels
	return len(labels.Values) == 0 || equal(labels.Proof, s.Label(site.Name, labels.Values).Proof)
}

// Enroll returns the Login of a site token.
func (s Secret) Enroll(site string, members []Member) SiteLogin {
	nonce := strings.ToLower(rand.Text()[:nonceSize]) + strconv.FormatInt(time.Now().UnixMilli(), 36)
	return SiteLogin{Nonce: nonce, Secret: s.ofSite(site, nonce), Members: members}
}

func (s Secret) ofSite(site, nonce string) string { return mac(s, "site", site, nonce) }

// Verify reports whether a voucher comes from a cluster that was given a token for the site.
func (s Secret) Verify(site string, v Voucher) bool {
	e := SiteLogin{Nonce: v.Nonce, Secret: s.ofSite(site, v.Nonce)}
	return equal(v.MAC, e.Vouch(v.Authority).MAC)
}
