package pki

import (
	"bytes"
	"crypto/rsa"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"
)

// This file reads and writes the signatures of ssh-keygen -Y sign and git.

// SigningKey is a public key with the comment of its line, which usually names the owner.
type SigningKey struct {
	ssh.PublicKey
	Comment string
}

// String returns the fingerprint as ssh-keygen -l prints it, with the comment.
func (k SigningKey) String() string {
	if k.Comment == "" {
		return ssh.FingerprintSHA256(k)
	}
	return k.Comment + " (" + ssh.FingerprintSHA256(k) + ")"
}

// Errors of Verify. Use errors.Is.
var (
	// ErrUntrusted means that none of the given keys has made the signature.
	ErrUntrusted = errors.New("is not trusted")
	// ErrMismatch means that another message was signed.
	ErrMismatch = errors.New("the signature does not match the content")
	// ErrUnreadable means that there is no signature, or only part of one.
	ErrUnreadable = errors.New("not a signature in the format of ssh-keygen")
)

// minRSA is the minimum length of an RSA key in bits, as in OpenSSH.
const minRSA = 2048

// kinds are the accepted types of keys. DSA is broken, and certificates would need somebody to say which authority is meant.
var kinds = []string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoRSA,
	ssh.KeyAlgoSKED25519, ssh.KeyAlgoSKECDSA256}

// ParseSigningKeys parses public keys, one a line, as in authorized_keys and in .pub files. Its errors name the line.
func ParseSigningKeys(text string) ([]SigningKey, error) {
	var keys []SigningKey
	n := 0
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		n++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		key, err := parseKey(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func parseKey(line string) (SigningKey, error) {
	if strings.Contains(line, "PRIVATE KEY") {
		return SigningKey{}, errors.New("this is a private key; the public one is in the file beside it that ends with .pub")
	}
	public, comment, options, _, err := ssh.ParseAuthorizedKey([]byte(line))
	switch {
	case err != nil:
		return SigningKey{}, errors.New("not a public key of the form ssh-ed25519 AAAA... name")
	case len(options) > 0:
		return SigningKey{}, fmt.Errorf("%s: options before a key are not supported; write the key alone", strings.Join(options, ","))
	case !slices.Contains(kinds, public.Type()):
		return SigningKey{}, fmt.Errorf("a key of type %s is not accepted; create one with ssh-keygen -t ed25519", public.Type())
	}
	if c, ok := public.(ssh.CryptoPublicKey); ok {
		if r, ok := c.CryptoPublicKey().(*rsa.PublicKey); ok && r.N.BitLen() < minRSA {
			return SigningKey{}, fmt.Errorf("an RSA key of %d bits is not accepted; the minimum is %d", r.N.BitLen(), minRSA)
		}
	}
	return SigningKey{PublicKey: public, Comment: strings.TrimSpace(comment)}, nil
}

// SignSSH returns a signature as ssh-keygen -Y sign -n NAMESPACE makes it. The namespace says what the signature is for.
func SignSSH(message []byte, key ssh.Signer, namespace string) ([]byte, error) {
	s, err := sshsig.Sign(bytes.NewReader(message), key, sshsig.HashSHA512, namespace)
	if err != nil {
		return nil, err
	}
	return sshsig.Armor(s), nil
}

// VerifySSH returns the key that has signed a message for a namespace: "git" for signatures of git.
func VerifySSH(message, armored []byte, namespace string, keys []SigningKey) (SigningKey, error) {
	s, err := sshsig.Unarmor(armored)
	if err != nil {
		return SigningKey{}, ErrUnreadable
	}
	i := slices.IndexFunc(keys, func(k SigningKey) bool { return bytes.Equal(k.Marshal(), s.PublicKey.Marshal()) })
	if i < 0 {
		return SigningKey{}, fmt.Errorf("the key %s, which signed this, %w", ssh.FingerprintSHA256(s.PublicKey), ErrUntrusted)
	}
	if s.Namespace != namespace {
		return SigningKey{}, fmt.Errorf("signed by %s for %q, not for %q (ssh-keygen -Y sign -n %s)", keys[i], s.Namespace, namespace, namespace)
	}
	if err := sshsig.Verify(bytes.NewReader(message), s, keys[i].PublicKey, s.HashAlgorithm, namespace); err != nil {
		return SigningKey{}, ErrMismatch
	}
	return keys[i], nil
}
