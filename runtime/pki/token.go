package pki

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/textfile"
)

// Token lets a machine join or a user log in: warren1.PIN.ID.SECRET. The pin tells them which authority to trust, the secret lets the
// authority trust them.
type Token struct{ Pin, ID, Secret string }

const (
	tokenPrefix = "warren1"
	pinSize     = 26 // characters of base32: 130 bits
	idSize      = 8
)

// ErrToken means that a text is not a token.
var ErrToken = errors.New("not a join token; expected warren1.PIN.ID.SECRET")

// NewToken makes a token with a secret of 130 bits.
func NewToken(pin string) Token {
	return Token{Pin: pin, ID: strings.ToLower(rand.Text()[:idSize]), Secret: strings.ToLower(rand.Text())}
}

// ParseToken parses a token.
func ParseToken(text string) (Token, error) {
	plain, err := textfile.Decode([]byte(text)) // it may come from a file
	if err != nil {
		return Token{}, ErrToken
	}
	parts := strings.Split(strings.TrimSpace(string(plain)), ".")
	if len(parts) != 4 || parts[0] != tokenPrefix {
		return Token{}, ErrToken
	}
	t := Token{Pin: parts[1], ID: parts[2], Secret: parts[3]}
	if len(t.Pin) != pinSize || len(t.ID) != idSize || len(t.Secret) != pinSize || strings.Trim(t.Pin+t.ID+t.Secret, "abcdefghijklmnopqrstuvwxyz234567") != "" {
		return Token{}, ErrToken
	}
	return t, nil
}

// String returns the token as text.
func (t Token) String() string {
	return strings.Join([]string{tokenPrefix, t.Pin, t.ID, t.Secret}, ".")
}

// Hash returns what is stored of the secret. It needs no salt and no slow hash, since the secret has as many bits as the pin.
func (t Token) Hash() string {
	sum := sha256.Sum256([]byte(t.Secret))
	return hex.EncodeToString(sum[:])
}

func (t Token) matches(hash string) bool {
	return subtle.ConstantTimeCompare([]byte(t.Hash()), []byte(hash)) == 1
}

// pinOf returns the fingerprint of an authority.
func pinOf(cert []byte) string { return v1.Fingerprint(cert) }
