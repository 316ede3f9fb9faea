package target

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// hostKeys are the keys that a server may have, each as "TYPE BASE64" or as a fingerprint.
type hostKeys struct{ pinned, revoked []string }

// parseHostKeys reads keys, fingerprints, and the lines of a known_hosts file that name HOST:PORT.
// Package knownhosts reads only files.
func parseHostKeys(text []byte, address string) (keys hostKeys) {
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		switch {
		case len(words) == 0, strings.HasPrefix(words[0], "#"):
		case strings.HasPrefix(words[0], "SHA256:"):
			keys.pinned = append(keys.pinned, words[0])
		case len(words) > 1 && strings.HasPrefix(words[1], "AAAA"): // as every encoded key begins
			keys.pinned = append(keys.pinned, words[0]+" "+words[1])
		case len(words) > 2 && namesHost(words[0], knownhosts.Normalize(strings.ToLower(address))):
			keys.pinned = append(keys.pinned, words[1]+" "+words[2])
		case len(words) > 3 && words[0] == "@revoked":
			keys.revoked = append(keys.revoked, words[2]+" "+words[3])
		}
	}
	return keys
}

func namesHost(names, host string) bool {
	hashed, isHashed := strings.CutPrefix(names, "|1|")
	if !isHashed {
		return slices.Contains(strings.Split(strings.ToLower(names), ","), host)
	}
	encodedSalt, sum, _ := strings.Cut(hashed, "|")
	salt, err := base64.StdEncoding.DecodeString(encodedSalt)
	mac := hmac.New(sha1.New, salt)
	mac.Write([]byte(host))
	return err == nil && base64.StdEncoding.EncodeToString(mac.Sum(nil)) == sum
}

// algorithms puts those of the pinned keys first, since a server shows only one of its keys.
func (k hostKeys) algorithms() []string {
	var first, rest []string
	for _, algorithm := range []string{ssh.KeyAlgoED25519, ssh.KeyAlgoECDSA256, ssh.KeyAlgoECDSA384,
		ssh.KeyAlgoECDSA521, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256} {
		keyType := algorithm
		if strings.HasPrefix(algorithm, "rsa-") {
			keyType = ssh.KeyAlgoRSA
		}
		if slices.ContainsFunc(k.pinned, func(key string) bool { return strings.HasPrefix(key, keyType+" ") }) {
			first = append(first, algorithm)
		} else {
			rest = append(rest, algorithm)
		}
	}
	return append(first, rest...)
}

func (k hostKeys) check(key ssh.PublicKey) error {
	line, fingerprint := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))), ssh.FingerprintSHA256(key)
	problem := "the server's host key is not known"
	switch {
	case slices.Contains(k.revoked, line):
		return denied("the server's host key %s was revoked", fingerprint)
	case slices.Contains(k.pinned, line), slices.Contains(k.pinned, fingerprint):
		return nil
	case len(k.pinned) > 0:
		problem = "the server's host key has changed, or the connection is intercepted"
	}
	return denied("%s; if its administrator confirms %s, set %s in the credentials to %q",
		problem, fingerprint, KeyKnownHosts, line)
}

// opens reports whether a private key is encrypted with a passphrase.
func opens(passphrase string, key []byte) bool {
	_, err := ssh.ParsePrivateKeyWithPassphrase(key, []byte(passphrase))
	return err == nil
}

// loginMethods returns the ways to log in. The passphrase of a key is never sent to the server.
func loginMethods(c Credentials) (methods []ssh.AuthMethod, err error) {
	identity, password := c.text(KeyIdentity), c.password()
	if len(identity) > 0 {
		key, err := ssh.ParsePrivateKey(identity)
		if errors.As(err, new(*ssh.PassphraseMissingError)) {
			if key, err = ssh.ParsePrivateKeyWithPassphrase(identity, []byte(password)); err != nil {
				return nil, denied("the private key is encrypted, and %s in the credentials does not open it", KeyPassword)
			}
			password = ""
		}
		if err != nil {
			return nil, denied("%s in the credentials is not a private key as made by ssh-keygen", KeyIdentity)
		}
		methods = append(methods, ssh.PublicKeys(key))
	}
	if password != "" {
		answer := func(_, _ string, questions []string, _ []bool) ([]string, error) { // servers with PAM ask this way
			return slices.Repeat([]string{password}, len(questions)), nil
		}
		methods = append(methods, ssh.Password(password), ssh.KeyboardInteractive(answer))
	}
	if len(methods) == 0 {
		return nil, denied("the credentials need a private key, as %s, or a %s", KeyIdentity, KeyPassword)
	}
	return methods, nil
}
