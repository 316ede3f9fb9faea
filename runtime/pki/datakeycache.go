package pki

import (
	"crypto/sha256"
	"errors"
	"sync"

	"warren.io/warren/runtime/encryption"
)

// dataKeyCache saves repeating the 600,000 rounds, which take seconds on a small machine. A manager opens its
// authority several times at each start and unlock, and one that is locked tries each second.
type dataKeyCache struct {
	mu    sync.Mutex // held during a derivation, so that simultaneous callers share it
	wrong map[keyPairHash]bool
	last  keyPairHash
	ring  *encryption.Keyring // of last
}

// keyPairHash is the hash of a wrapped data key and an unlock key.
type keyPairHash [sha256.Size]byte

func hashKeyPair(wrapped, unlock string) keyPairHash {
	return sha256.Sum256([]byte(wrapped + " " + unlock))
}

var dataKeys = dataKeyCache{wrong: map[keyPairHash]bool{}}

// unwrap returns a new keyring with a data key.
func (c *dataKeyCache) unwrap(wrapped, unlock string) (*encryption.Keyring, error) {
	both := hashKeyPair(wrapped, unlock)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.wrong[both] {
		return nil, encryption.ErrWrongUnlockKey
	}
	if c.ring == nil || c.last != both {
		ring := &encryption.Keyring{}
		if err := ring.Unlock(wrapped, unlock); err != nil {
			c.wrong[both] = errors.Is(err, encryption.ErrWrongUnlockKey)
			return nil, err
		}
		c.last, c.ring = both, ring
	}
	ring := &encryption.Keyring{}
	ring.CopyFrom(c.ring)
	return ring, nil
}

// remember takes over a keyring that has only a data key that was just made.
func (c *dataKeyCache) remember(wrapped, unlock string, ring *encryption.Keyring) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.ring = hashKeyPair(wrapped, unlock), ring
}

func (c *dataKeyCache) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ring = nil
}
