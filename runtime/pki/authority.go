package pki

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
)

// Files of a manager whose authority is sealed.
const (
	sealedFile = "ca.sealed"  // the Authority as it is in the store, for use before the store is open
	unlockFile = "unlock.key" // the unlock key
)

// errSealed means that the authority's key exists but does not open.
var errSealed = errors.New("the authority's key is sealed")

// unlockCache keeps, by directory, authorities that took 600,000 rounds to open, and unlock keys that were given.
var unlockCache = struct {
	sync.Mutex
	given map[string]string // unlock keys
	next  map[string]string // those that will replace them
	pairs map[string]unlockedAuthority
}{given: map[string]string{}, next: map[string]string{}, pairs: map[string]unlockedAuthority{}}

type unlockedAuthority struct {
	sealed, unlock string
	pair           pair
	ring           *encryption.Keyring
}

// SetUnlockKey sets the unlock key for the authority in dir, in place of the one in its file.
func SetUnlockKey(dir, text string) error {
	key, err := encryption.ParseUnlockKey(text)
	if err != nil {
		return err
	}
	unlockCache.Lock()
	defer unlockCache.Unlock()
	unlockCache.given[dir] = key
	return nil
}

// unlockHint says what to do if the unlock key is lost.
const unlockHint = "restore it, or warren run --unlock-key-file FILE, or warren recover --from BACKUP --force, which has it"

// readUnlockKey returns the unlock key that was given, or the one in the file, or fs.ErrNotExist.
func unlockKey(dir string) (string, error) {
	unlockCache.Lock()
	given := unlockCache.given[dir]
	unlockCache.Unlock()
	if given != "" {
		return given, nil
	}
	text, err := textfile.Read(filepath.Join(dir, unlockFile))
	if err != nil {
		return "", err
	}
	key, err := encryption.ParseUnlockKey(string(text))
	if err != nil {
		return "", fmt.Errorf("%s: %w; %s", unlockFile, err, unlockHint)
	}
	return key, nil
}

// writeUnlockKey writes an unlock key, unless the file has it already.
func writeUnlockKey(dir, key string) error {
	if text, err := os.ReadFile(filepath.Join(dir, unlockFile)); err == nil {
		if kept, err := encryption.ParseUnlockKey(string(text)); err == nil && kept == key {
			return nil
		}
	}
	return durable.Write(filepath.Join(dir, unlockFile), []byte(key+"\n"))
}

// sealedAuthority opens a sealed authority. It returns fs.ErrNotExist if there is none.
func sealedAuthority(dir string) (pair, *encryption.Keyring, error) {
	text, err := os.ReadFile(filepath.Join(dir, sealedFile))
	if err != nil {
		return pair{}, nil, err
	}
	a := meta.New[v1.Authority]("")
	if err := json.Unmarshal(text, a); err != nil {
		return pair{}, nil, fmt.Errorf("%w: %s: %w", errSealed, sealedFile, err)
	}
	unlocks, err := unlockKeysFor(dir, a)
	if errors.Is(err, fs.ErrNotExist) {
		return pair{}, nil, fmt.Errorf("%w, and %s is missing; %s", errSealed, unlockFile, unlockHint)
	}
	if err != nil {
		return pair{}, nil, fmt.Errorf("%w: %w", errSealed, err)
	}
	unlockCache.Lock()
	defer unlockCache.Unlock()
	if o := unlockCache.pairs[dir]; o.sealed == string(text) && slices.Contains(unlocks, o.unlock) {
		return o.pair, o.ring, nil
	}
	p, ring, unlock, err := unsealAny(a, unlocks)
	if err != nil {
		return pair{}, nil, err
	}
	unlockCache.pairs[dir] = unlockedAuthority{string(text), unlock, p, ring}
	return p, ring, nil
}

// unsealAny opens an Authority with the first key that fits, and returns that key.
func unsealAny(a *v1.Authority, unlocks []string) (p pair, ring *encryption.Keyring, unlock string, err error) {
	for _, unlock = range unlocks {
		if p, ring, err = Unseal(a, unlock); !errors.Is(err, encryption.ErrWrongUnlockKey) {
			break
		}
	}
	return p, ring, unlock, lockedError(a, err)
}

// Unseal opens an Authority as it is in the store.
func Unseal(a *v1.Authority, unlock string) (pair, *encryption.Keyring, error) {
	ring, err := dataKeys.unwrap(a.Spec.DataKey, unlock)
	if err != nil {
		return pair{}, nil, fmt.Errorf("%w: %w", errSealed, err)
	}
	o := store.Decrypt(a, ring).(*v1.Authority)
	if o.Spec.Key.Plain == nil {
		return pair{}, nil, fmt.Errorf("%w: %w", errSealed, encryption.ErrDamaged)
	}
	if err := ring.AddFormerKeys(o.Spec.FormerKeys.Plain); err != nil {
		return pair{}, nil, fmt.Errorf("%w: %w", errSealed, err)
	}
	p, err := parsePair(o.Spec.Certificate, o.Spec.Key.Plain)
	return p, ring, err
}

func parsePair(certificate string, key []byte) (pair, error) {
	block, _ := pem.Decode([]byte(certificate))
	if block == nil {
		return pair{}, errors.New("the authority has no certificate")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return pair{}, err
	}
	k, err := x509.ParseECPrivateKey(key)
	if err == nil && !k.PublicKey.Equal(cert.PublicKey) {
		err = errors.New("the authority's key does not match its certificate")
	}
	return pair{cert, k}, err
}

// SyncAuthority seals the authority in dir into the store, if the store has none; copies the one in the store to dir, where the next start
// needs it before the store is open; and only then removes the plain key. After a kill in between, the next call does the rest. It unlocks
// the keyring. s is the store below all encryption.
func SyncAuthority(ctx context.Context, dir string, s store.Store, ring *encryption.Keyring) error {
	for {
		o, err := s.Get(ctx, meta.Key{Kind: v1.AuthorityKind.Name, Name: v1.AuthorityName})
		switch {
		case err == nil:
			err := adoptAuthority(dir, o.(*v1.Authority), ring)
			if errors.Is(err, ErrLocked) { // the unlock key was replaced while this process ran, so its data keys are old
				ring.CopyFrom(&encryption.Keyring{})
			}
			return err
		case !errors.Is(err, store.ErrNotFound):
			return err
		}
		if err := storeAuthority(ctx, dir, s); err != nil && !errors.Is(err, store.ErrConflict) {
			return fmt.Errorf("seal the authority's key: %w", err)
		}
	}
}

// storeAuthority creates the Authority in the store. The unlock key is on disk before anything is sealed with it.
func storeAuthority(ctx context.Context, dir string, s store.Store) error {
	p, err := openAuthority(dir)
	if err != nil {
		return err
	}
	unlock, err := unlockKey(dir)
	if errors.Is(err, fs.ErrNotExist) {
		unlock, err = encryption.NewUnlockKey(), nil
	}
	if err == nil {
		err = writeUnlockKey(dir, unlock)
	}
	if err != nil {
		return err
	}
	a, ring := meta.New[v1.Authority](v1.AuthorityName), &encryption.Keyring{}
	a.Metadata.Created, a.Metadata.Generation = Now().UTC().Truncate(time.Second), 1
	a.Spec.Certificate = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.cert.Raw}))
	if a.Spec.Key.Plain, err = x509.MarshalECPrivateKey(p.key); err != nil {
		return err
	}
	if a.Spec.DataKey, err = ring.NewDataKey(unlock); err != nil {
		return err
	}
	dataKeys.remember(a.Spec.DataKey, unlock, ring)
	_, err = store.Encrypt(s, ring).Commit(ctx, store.CreateOp(a))
	return err
}

// adoptAuthority copies the Authority in the store to dir, and unlocks the keyring.
func adoptAuthority(dir string, a *v1.Authority, ring *encryption.Keyring) error {
	if a.Spec.Autolock {
		if err := removePlainKeys(dir); err != nil {
			return err
		}
	}
	unlocks, err := unlockKeysFor(dir, a)
	if err != nil {
		return fmt.Errorf("unlock key in %s: %w", dir, err)
	}
	p, with, unlock, err := unsealAny(a, unlocks)
	if err != nil {
		return fmt.Errorf("keys in %s: %w", dir, err)
	}
	if plain, err := loadPair(dir, authorityFile); err == nil && !samePair(p, plain) {
		return fmt.Errorf("the authority in %s is not the one in the store; move %s.crt and %s.key away", dir, authorityFile, authorityFile)
	}
	ring.CopyFrom(with)
	text, err := encodeSealed(a)
	if err != nil {
		return err
	}
	if was, _ := os.ReadFile(filepath.Join(dir, sealedFile)); !bytes.Equal(was, text) {
		if err := durable.Write(filepath.Join(dir, sealedFile), text); err != nil {
			return err
		}
	}
	if err := rememberUnlockKey(dir, unlock, a.Spec.Autolock); err != nil {
		return err
	}
	if err := SetTrustBundle(dir, a.Spec.TrustBundle()); err != nil {
		return err
	}
	return removePlainAuthority(dir)
}

// encodeSealed returns the content of sealedFile. With the status, that could outgrow what a backup allows for a key.
func encodeSealed(a *v1.Authority) ([]byte, error) {
	bare := *a
	bare.Status = v1.AuthorityStatus{}
	return meta.Encode(&bare)
}

func samePair(a, b pair) bool { return a.cert.Equal(b.cert) && a.key.Equal(b.key) }

// removePlainAuthority removes the plain key.
func removePlainAuthority(dir string) error {
	err := os.Remove(filepath.Join(dir, authorityFile+".key"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, durable.SyncDir(dir))
}

// AuthoritySealed reports whether the authority's key is on disk in sealed form only.
func AuthoritySealed(dir string) bool {
	_, plain := os.Stat(filepath.Join(dir, authorityFile+".key"))
	_, sealed := os.Stat(filepath.Join(dir, sealedFile))
	return errors.Is(plain, fs.ErrNotExist) && sealed == nil
}

// AuthorityUnsealed reports whether there is a plain key: an earlier start has made it and did not get to seal it.
func AuthorityUnsealed(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, authorityFile+".key"))
	return err == nil
}

// authorityExport is what a machine needs to become a manager: the authority as it is in the store, and what opens it.
type authorityExport struct {
	Unlock string `json:"unlock"` // empty for a former manager if managers start locked
	Sealed []byte `json:"sealed"`
}

// exportAuthority returns an authorityExport for a manager. It may be sent only over an encrypted connection.
func exportAuthority(dir string, fresh bool) ([]byte, error) {
	sealed, err := os.ReadFile(filepath.Join(dir, sealedFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, store.Unavailablef("the authority's key is being sealed")
	}
	if err != nil {
		return nil, err
	}
	a := meta.New[v1.Authority]("")
	if err := json.Unmarshal(sealed, a); err != nil {
		return nil, fmt.Errorf("%s: %w", sealedFile, err)
	}
	if a.Spec.Autolock && !fresh {
		return json.Marshal(authorityExport{Sealed: sealed})
	}
	unlocks, err := unlockKeysFor(dir, a)
	if err != nil {
		return nil, err
	}
	_, _, unlock, err := unsealAny(a, unlocks)
	if err != nil {
		return nil, err
	}
	return json.Marshal(authorityExport{unlock, sealed})
}

// ImportAuthority saves what ExportAuthority returned. It does nothing for nil.
func ImportAuthority(dir string, data []byte) error {
	if data == nil {
		return nil
	}
	var b authorityExport
	if err := json.Unmarshal(data, &b); err != nil {
		return fmt.Errorf("received authority: %w", err)
	}
	a := meta.New[v1.Authority]("")
	if err := json.Unmarshal(b.Sealed, a); err != nil {
		return fmt.Errorf("received authority: %w", err)
	}
	if b.Unlock != "" {
		if err := rememberUnlockKey(dir, b.Unlock, a.Spec.Autolock); err != nil {
			return err
		}
	}
	if err := durable.Write(filepath.Join(dir, sealedFile), b.Sealed); err != nil {
		return err
	}
	return removePlainAuthority(dir)
}

// RemoveAuthority removes what opens the authority from a node that is no longer a manager.
func RemoveAuthority(dir string) error {
	forgetUnlockKeys(dir)
	for _, name := range []string{unlockFile, nextUnlockFile, sealedFile, authorityFile + ".key", serverFile + ".crt", serverFile + ".key"} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
