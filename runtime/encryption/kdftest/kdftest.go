// Package kdftest spares tests the cost of deriving keys. It is for those that derive hundreds and are about something
// else. Tests of the encrypted formats, of released files and on real nodes pay the full price.
package kdftest

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"testing"

	"warren.io/warren/runtime/encryption"
)

var derivations atomic.Int64

// Derivations returns how many keys have been derived since UseOneRound.
func Derivations() int64 { return derivations.Load() }

// UseOneRound makes derivations quick for the rest of the process. A key still depends on the passphrase, the salt and
// the number of rounds, but differs from the real one. Call it from init.
func UseOneRound() {
	if !testing.Testing() {
		panic("kdftest: not in a test")
	}
	derive := encryption.PassphraseKey
	encryption.PassphraseKey = func(passphrase string, salt []byte, rounds int) ([]byte, error) {
		derivations.Add(1)
		return derive(passphrase, binary.BigEndian.AppendUint64(slices.Clip(salt), uint64(rounds)), 1)
	}
}
