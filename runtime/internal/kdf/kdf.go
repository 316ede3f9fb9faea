// Package kdf derives keys from passphrases.
package kdf

import (
	"crypto/pbkdf2"
	"crypto/sha256"
)

// Key returns a key of 32 bytes, by PBKDF2 with SHA-256. It is slow on purpose. Only package kdftest assigns to it.
var Key = func(passphrase string, salt []byte, rounds int) ([]byte, error) {
	return pbkdf2.Key(sha256.New, passphrase, salt, rounds, 32)
}
