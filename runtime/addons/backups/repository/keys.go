package repository

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// rounds is the cost of PBKDF2 that runtime/encryption uses. Here it is part of the format, which has no header.
const rounds = 600_000

// Key opens all backups of a cluster, or those of one series.
type Key struct {
	series Series // has no kind in the key of a cluster
	secret [32]byte
}

// keyID tells objects with another passphrase from damaged ones.
type keyID uint32

type wrongKeyError struct{}

func (wrongKeyError) Error() string { return "the passphrase is wrong" }

func (wrongKeyError) Unwrap() error { return encryption.ErrWrongPassphrase }

// DeriveKey returns the key of a cluster. It is slow on purpose, so keep the result.
// The cluster's random ID is the salt, so there is no key file that could be lost or that writers would race for.
func DeriveKey(passphrase, cluster string) (Key, error) {
	if passphrase == "" || cluster == "" {
		return Key{}, errors.New("a backup key needs a passphrase and a cluster ID")
	}
	secret, err := encryption.PassphraseKey(passphrase, []byte("warren repository 1 "+cluster), rounds)
	if err != nil {
		return Key{}, fmt.Errorf("derive backup key: %w", err)
	}
	return Key{Series{Cluster: cluster}, [32]byte(secret)}, nil
}

// For returns the key of one series of the cluster. The key of a series leads to no other, and returns itself.
func (k Key) For(kind Kind, name string) Key {
	if k.series.Kind != "" {
		return k
	}
	return Key{Series{k.series.Cluster, kind, name}, [32]byte(k.derive("series " + string(kind) + "/" + name))}
}

// Series returns what the key opens. For the key of a cluster, only the cluster is set.
func (k Key) Series() Series { return k.series }

// Format keeps the secret out of logs.
func (k Key) Format(f fmt.State, _ rune) { fmt.Fprint(f, "key of ", k.series.commonPrefix()) }

type keyText struct {
	Series
	Secret []byte `json:"secret"`
}

// MarshalText returns the key with its secret.
func (k Key) MarshalText() ([]byte, error) { return json.Marshal(keyText{k.series, k.secret[:]}) }

// UnmarshalText reads what MarshalText has returned.
func (k *Key) UnmarshalText(text []byte) error {
	var t keyText
	if json.Unmarshal(text, &t) != nil || len(t.Secret) != len(k.secret) {
		return errors.New("not a backup key")
	}
	*k = Key{t.Series, [32]byte(t.Secret)}
	return nil
}

func (k Key) derive(purpose string) []byte {
	mac := hmac.New(sha256.New, k.secret[:])
	mac.Write([]byte(purpose))
	return mac.Sum(nil)
}

func (k Key) id() keyID { return keyID(binary.BigEndian.Uint32(k.derive("id"))) }

func (k Key) hashKey() blocks.Key { return blocks.Key(k.derive("hash")) }

// sealOverhead is the size of a nonce and a tag.
const sealOverhead = 12 + 16

// cipher returns the cipher of one object, so that no object opens under the name of another.
func (k Key) cipher(purpose string) cipher.AEAD {
	block, _ := aes.NewCipher(k.derive(purpose))   // fails for other key sizes only
	aead, _ := cipher.NewGCMWithRandomNonce(block) // fails for other ciphers only
	return aead
}

func (k Key) seal(purpose string, plain []byte) []byte {
	return k.cipher(purpose).Seal(nil, nil, compress(nil, plain), nil)
}

func (k Key) open(purpose string, sealed []byte) ([]byte, error) {
	packed, err := k.cipher(purpose).Open(nil, nil, sealed, nil)
	if err != nil {
		return nil, err
	}
	return decompress(documentDecoder(), nil, packed)
}
