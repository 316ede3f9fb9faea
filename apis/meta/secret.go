package meta

import (
	"fmt"
	"io"
)

// Secret is a text that is stored encrypted. The plain text is never part of JSON or printed; only a wrapper of the store that has the
// key reads and writes it.
type Secret struct {
	// Plain is the plain text, or nil if it could not be decrypted here.
	Plain []byte `json:"-"`
	// DecryptError is why it could not be decrypted, or "".
	DecryptError string `json:"-"`
	// Locked is set if decryption only needs the unlock key: nothing else is wrong.
	Locked bool `json:"-"`
	// Sealed is the stored, encrypted text.
	Sealed string `json:"sealed,omitempty"`
}

// Format implements fmt.Formatter: no verb prints a secret.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "(secret)") }

// SecretHolder is a spec with secrets.
type SecretHolder interface {
	// Secrets returns all secrets by the path of their field, including empty ones.
	Secrets() map[string]*Secret
}

// SecretsOf returns the secrets of an object by the path of their field, or nil if its kind has none.
func SecretsOf(o Object) map[string]*Secret {
	s, ok := o.SpecOf().(SecretHolder)
	if !ok {
		return nil
	}
	return s.Secrets()
}

// WithSecrets returns the names of the kinds whose objects can have secrets.
func (ks Kinds) WithSecrets() (names []string) {
	for _, k := range ks {
		if _, ok := k.New().SpecOf().(SecretHolder); ok {
			names = append(names, k.Name)
		}
	}
	return names
}

// Redacter is a spec with more fields that must not be shown.
type Redacter interface{ Redact() }

// NeedsRedaction reports whether objects of this kind have anything that must not be shown.
func NeedsRedaction(o Object) bool {
	_, veiled := o.SpecOf().(Redacter)
	return veiled || len(SecretsOf(o)) > 0
}

// Redact returns an object without its secrets, for display. If there is nothing to hide, it returns the object itself.
func Redact(o Object) Object {
	if !NeedsRedaction(o) {
		return o
	}
	o = o.Clone()
	for _, s := range SecretsOf(o) {
		*s = Secret{}
	}
	if v, ok := o.SpecOf().(Redacter); ok {
		v.Redact()
	}
	return o
}
