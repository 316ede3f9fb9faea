package encryption

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
)

// Errors of sealing and opening secrets. Use errors.Is.
var (
	ErrLocked         = errors.New("the secrets of the cluster are locked")
	ErrWrongUnlockKey = errors.New("the unlock key does not belong to this cluster")
)

const (
	wrappedPrefix = "WK1" // begins a wrapped data key
	valuePrefix   = "WS1" // begins a sealed value
	keySize       = 32
	nonceSize     = 12
	keyIDSize     = 8
	unlockSize    = 32
)

// NewUnlockKey returns a new unlock key of 256 random bits, as text that can be read out.
func NewUnlockKey() string {
	key := make([]byte, unlockSize)
	rand.Read(key) // never fails
	return unlockText(key)
}

var unlockEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

func unlockText(key []byte) string { return unlockEncoding.EncodeToString(key) }

// ParseUnlockKey reads an unlock key as people write it.
func ParseUnlockKey(text string) (string, error) {
	text = strings.ToUpper(strings.Join(strings.Fields(text), ""))
	if key, err := unlockEncoding.DecodeString(text); err != nil || len(key) != unlockSize {
		return "", errors.New("not an unlock key; expected 52 letters and digits")
	}
	return text, nil
}

// Keyring seals small values, such as keys and passwords, with AES-256-GCM and a random data key. The data key is stored wrapped with a key
// that PBKDF2-HMAC-SHA256 derives from the unlock key in 600,000 rounds. Values that were sealed with a former data key still open. The
// zero Keyring is locked.
type Keyring struct {
	mu      sync.RWMutex
	keys    []dataKey // the first one seals
	fetch   func() error
	fetched map[string]time.Time // when fetch did not bring a key
}

type dataKey struct {
	id, key []byte
	aead    cipher.AEAD
}

func newDataKey(key []byte) (dataKey, error) {
	aead, err := newGCM(key)
	id := sha256.Sum256(append([]byte("warren data key: "), key...))
	return dataKey{id: id[:keyIDSize], key: bytes.Clone(key), aead: aead}, err
}

// OnUnknownKey sets a function that fetches data keys. It is called for a value that was sealed with an unknown one.
func (r *Keyring) OnUnknownKey(open func() error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fetch = open
}

// currentKey returns the data key that seals.
func (r *Keyring) currentKey() (dataKey, error) {
	if keys := r.all(); len(keys) > 0 {
		return keys[0], nil
	}
	return dataKey{}, ErrLocked
}

// fetchRetry is the wait before a data key that could not be fetched is fetched again.
const fetchRetry = 10 * time.Second

// lookup returns the data key with an ID.
func (r *Keyring) lookup(id []byte) (dataKey, bool) {
	look := func() (dataKey, bool) {
		keys := r.all()
		i := slices.IndexFunc(keys, func(k dataKey) bool { return bytes.Equal(k.id, id) })
		if i < 0 {
			return dataKey{}, false
		}
		return keys[i], true
	}
	if k, ok := look(); ok {
		return k, true
	}
	r.mu.Lock()
	open, at := r.fetch, time.Now()
	if open == nil || len(r.keys) == 0 || at.Sub(r.fetched[string(id)]) < fetchRetry {
		r.mu.Unlock()
		return dataKey{}, false
	}
	meta.SetEntry(&r.fetched, string(id), at)
	r.mu.Unlock()
	_ = open() // the second find shows whether it helped
	return look()
}

func (r *Keyring) all() []dataKey {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.keys
}

// FormerKeys returns the former data keys, which have to be stored encrypted.
func (r *Keyring) FormerKeys() (out []byte) {
	for i, k := range r.all() {
		if i > 0 {
			out = append(out, k.key...)
		}
	}
	return out
}

// AddFormerKeys adds what FormerKeys returned.
func (r *Keyring) AddFormerKeys(former []byte) error {
	if len(former)%keySize != 0 {
		return ErrDamaged
	}
	keys := slices.Clone(r.all())
	for key := range slices.Chunk(former, keySize) {
		k, err := newDataKey(key)
		if err != nil {
			return err
		}
		keys = append(keys, k)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys = keys
	return nil
}

// IsCurrent reports whether a value was sealed with the present data key.
func (r *Keyring) IsCurrent(sealed string) bool {
	data, err := base64.StdEncoding.DecodeString(sealed)
	keys := r.all()
	return err == nil && len(keys) > 0 && bytes.HasPrefix(data, append([]byte(valuePrefix), keys[0].id...))
}

// NewDataKey makes a new data key, seals with it from now on, and returns it wrapped.
func (r *Keyring) NewDataKey(unlock string) (wrapped string, err error) {
	key, salt := make([]byte, keySize), make([]byte, saltSize)
	rand.Read(key)
	rand.Read(salt)
	head := append(binary.BigEndian.AppendUint32([]byte(wrappedPrefix), rounds), salt...)
	outer, err := wrappingAEAD(head, unlock)
	if err != nil {
		return "", err
	}
	if err := r.prepend(key); err != nil {
		return "", err
	}
	nonce := make([]byte, nonceSize)
	rand.Read(nonce)
	return base64.StdEncoding.EncodeToString(outer.Seal(append(bytes.Clone(head), nonce...), nonce, key, head)), nil
}

// Unlock adds a wrapped data key.
func (r *Keyring) Unlock(wrapped, unlock string) error {
	const headSize = len(wrappedPrefix) + 4 + saltSize
	data, err := base64.StdEncoding.DecodeString(wrapped)
	if err != nil || len(data) < headSize+nonceSize || string(data[:len(wrappedPrefix)]) != wrappedPrefix {
		return fmt.Errorf("unlock: %w", ErrNotSealed)
	}
	outer, err := wrappingAEAD(data[:headSize], unlock)
	if err != nil {
		return err
	}
	key, err := outer.Open(nil, data[headSize:headSize+nonceSize], data[headSize+nonceSize:], data[:headSize])
	if err != nil || len(key) != keySize {
		return ErrWrongUnlockKey
	}
	return r.prepend(key)
}

// wrappingAEAD returns what wraps a data key. The head has rounds and salt.
func wrappingAEAD(head []byte, unlock string) (cipher.AEAD, error) {
	n := int(binary.BigEndian.Uint32(head[len(wrappedPrefix):]))
	if n < rounds || n > maxRounds {
		return nil, fmt.Errorf("unlock: %d rounds: %w", n, ErrDamaged)
	}
	key, err := PassphraseKey(unlock, head[len(wrappedPrefix)+4:], n)
	if err != nil {
		return nil, err
	}
	return newGCM(key)
}

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// prepend makes a key the one that seals.
func (r *Keyring) prepend(key []byte) error {
	k, err := newDataKey(key)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys = append([]dataKey{k}, r.keys...)
	return nil
}

// CopyFrom replaces the keys by those of another keyring.
func (r *Keyring) CopyFrom(other *Keyring) {
	keys := other.all()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys = keys
}

// Locked reports whether the keyring has no keys.
func (r *Keyring) Locked() bool { return len(r.all()) == 0 }

// Seal encrypts a value. about says what the value is, and has to be the same for Open.
func (r *Keyring) Seal(plain, about []byte) (string, error) {
	k, err := r.currentKey()
	if err != nil {
		return "", err
	}
	nonce := make([]byte, nonceSize)
	rand.Read(nonce)
	head := append([]byte(valuePrefix), k.id...)
	return base64.StdEncoding.EncodeToString(k.aead.Seal(append(bytes.Clone(head), nonce...), nonce, plain, additionalData(head, about))), nil
}

// Open decrypts a value.
func (r *Keyring) Open(sealed string, about []byte) ([]byte, error) {
	const headSize = len(valuePrefix) + keyIDSize
	if r.Locked() {
		return nil, ErrLocked
	}
	data, err := base64.StdEncoding.DecodeString(sealed)
	if err != nil || len(data) < headSize+nonceSize || string(data[:len(valuePrefix)]) != valuePrefix {
		return nil, ErrNotSealed
	}
	k, ok := r.lookup(data[len(valuePrefix):headSize])
	if !ok {
		return nil, fmt.Errorf("it was sealed with another data key: %w", ErrLocked)
	}
	plain, err := k.aead.Open(nil, data[headSize:headSize+nonceSize], data[headSize+nonceSize:], additionalData(data[:headSize], about))
	if err != nil {
		return nil, ErrDamaged
	}
	return plain, nil
}

func additionalData(head, about []byte) []byte { return append(bytes.Clone(head), about...) }
