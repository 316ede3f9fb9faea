package relay

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/textfile"
)

// TokenKind is the first part of a token.
type TokenKind string

// The values of TokenKind.
const (
	SiteToken TokenKind = "warrensite1"
	UserToken TokenKind = "warrenrelay1"
	BoxToken  TokenKind = "warrenenroll1" // works any number of times, but only lets a box wait for its approval
)

// Token lets a site or a user in, once: KIND.NAME.ADDRESS.FINGERPRINT.SECRET, with the address in base64, and
// optionally ~LOGIN.
type Token struct {
	Kind TokenKind
	// Name is that of the site or the user. The token of the first administrator has none.
	Name                 string
	Address, Fingerprint string
	Secret               string
	// Login is never sent to the relay.
	Login string
}

// secretSize is the length of secrets and fingerprints in characters of base32: 130 bits.
const secretSize = 26

// NewSecret returns the secret for a new token.
func NewSecret() string { return strings.ToLower(rand.Text()[:secretSize]) }

// Hash returns what a relay stores of a secret or a public key.
func Hash[T string | []byte](data T) string {
	sum := sha256.Sum256([]byte(data))
	return hex.EncodeToString(sum[:])
}

// ID identifies a token without revealing it.
func (t Token) ID() string { return Hash("id " + t.Secret)[:12] }

// Encode returns the token as text.
func (t Token) Encode() string {
	address := base64.RawURLEncoding.EncodeToString([]byte(t.Address))
	text := strings.Join([]string{string(t.Kind), t.Name, address, t.Fingerprint, t.Secret}, ".")
	if t.Login != "" {
		text += "~" + t.Login
	}
	return text
}

var errDamagedToken = errors.New("the token is damaged or incomplete; copy all of it again")

// ParseToken parses a token of a kind. Its errors do not quote the text.
func ParseToken(kind TokenKind, text string) (Token, error) {
	plain, err := textfile.Decode([]byte(text))
	if err != nil {
		return Token{}, errDamagedToken
	}
	unwrapped := strings.Join(strings.Fields(string(plain)), "") // mail programs break long lines
	own, login, _ := strings.Cut(unwrapped, "~")
	parts := strings.Split(own, ".")
	if parts[0] != string(kind) {
		what := map[TokenKind]string{
			SiteToken: "a site", UserToken: "a user of a relay", BoxToken: "enrollment", SignOnToken: "single sign-on",
		}[kind]
		return Token{}, fmt.Errorf("this is not a token for %s, which begins with %s; see warrenctl help relay", what, kind)
	}
	last := len(parts) - 1
	if last < 4 {
		return Token{}, errDamagedToken
	}
	address, err := base64.RawURLEncoding.DecodeString(parts[last-2])
	t := Token{
		Kind: kind, Name: strings.Join(parts[1:last-2], "."), Address: string(address),
		Fingerprint: parts[last-1], Secret: parts[last], Login: login,
	}
	if err != nil || !t.isComplete() {
		return Token{}, errDamagedToken
	}
	return t, nil
}

func (t Token) isComplete() bool {
	needsName := t.Kind != UserToken && t.Kind != SignOnToken || t.Name != ""
	if needsName && meta.CheckName(t.Name) != "" {
		return false
	}
	return CheckAddress(t.Address) == nil && isBase32(t.Fingerprint) && isBase32(t.Secret)
}

func isBase32(text string) bool {
	return len(text) == secretSize && strings.Trim(text, "abcdefghijklmnopqrstuvwxyz234567") == ""
}

// CheckAddress fails unless an address is HOST:PORT.
func CheckAddress(address string) error {
	host, port, _ := net.SplitHostPort(address)
	if n, err := strconv.ParseUint(port, 10, 16); host == "" || err != nil || n == 0 {
		return fmt.Errorf("%q is not an address; write HOST:PORT, like relay.example.org:443", address)
	}
	return nil
}

// Object returns the Relay that connects a cluster with a site token. It must be written with admission.
func (t Token) Object() *v1.Relay {
	r := meta.New[v1.Relay](v1.RelayName)
	r.Spec = v1.RelaySpec{Address: t.Address, Fingerprint: t.Fingerprint, Site: t.Name, TokenID: t.ID()}
	r.Spec.Token.Values = map[string]string{"enrollment": t.Secret, "login": t.Login}
	return r
}

// IsEnrollmentToken reports whether a text begins like such a token.
func IsEnrollmentToken(text string) bool {
	return strings.HasPrefix(strings.TrimLeft(text, "\ufeff \t\r\n"), string(BoxToken))
}

// ParseUserToken parses the token with which a user logs in to a relay.
func ParseUserToken(text string) (Token, error) {
	if strings.Contains(text, string(SignOnToken)+".") {
		return ParseToken(SignOnToken, text)
	}
	return ParseToken(UserToken, text)
}

// NewSignOnToken returns the token that names a relay and the key of its fleet. It is not secret.
func NewSignOnToken(address, fingerprint, keyFingerprint string) Token {
	return Token{Kind: SignOnToken, Address: address, Fingerprint: fingerprint, Secret: keyFingerprint}
}
