package encryption

import (
	"crypto/pbkdf2"
	"crypto/sha256"
)

// This file derives keys from passphrases.

// PassphraseKey returns a key of 32 bytes, by PBKDF2 with SHA-256. It is slow on purpose. Only package kdftest assigns to it.
var PassphraseKey = func(passphrase string, salt []byte, rounds int) ([]byte, error) {
	return pbkdf2.Key(sha256.New, passphrase, salt, rounds, 32)
}
