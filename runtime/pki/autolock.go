package pki

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
)

// ErrLocked means that managers start locked, and that this process does not have the unlock key.
var ErrLocked = errors.New("this manager is locked; tasks keep running; now: warrenctl cluster unlock")

// unlockKeysFor returns the keys that may open an Authority, the most likely one first. If managers start locked, a key on disk is from
// before that.
func unlockKeysFor(dir string, a *v1.Authority) (out []string, err error) {
	unlockCache.Lock()
	given, next := unlockCache.given[dir], unlockCache.next[dir]
	unlockCache.Unlock()
	if given == "" && !a.Spec.Autolock {
		if given, err = unlockKey(dir); err != nil && next == "" {
			return nil, err
		}
	}
	for _, key := range []string{given, next} {
		if key != "" {
			out = append(out, key)
		}
	}
	if len(out) == 0 {
		return nil, ErrLocked
	}
	if !a.Spec.Autolock {
		out = append(out, laterUnlockKeys(dir, a)...)
	}
	return out, nil
}

// lockedError adds ErrLocked to an error if people have to provide the right key.
func lockedError(a *v1.Authority, err error) error {
	if a.Spec.Autolock && errors.Is(err, encryption.ErrWrongUnlockKey) {
		return fmt.Errorf("%w: %w", ErrLocked, err)
	}
	return err
}

// rememberUnlockKey keeps the key that opens the authority in dir: in memory, and also on disk unless managers start locked.
func rememberUnlockKey(dir, key string, autolock bool) error {
	unlockCache.Lock()
	if autolock || unlockCache.given[dir] != "" {
		unlockCache.given[dir] = key
	}
	unlockCache.Unlock()
	if autolock {
		return nil
	}
	return writeUnlockKey(dir, key)
}

// forgetUnlockKeys is for a node that is no longer a manager.
func forgetUnlockKeys(dir string) {
	unlockCache.Lock()
	defer unlockCache.Unlock()
	delete(unlockCache.given, dir)
	delete(unlockCache.next, dir)
	delete(unlockCache.pairs, dir)
	dataKeys.forget()
}

// removePlainKeys removes what would open the cluster to whoever has the disk: the unlock key and the administrator's key, with what a
// power cut has left of writing them.
func removePlainKeys(dir string) error {
	gone := false
	for _, name := range []string{unlockFile, unlockFile + ".new", nextUnlockFile, nextUnlockFile + ".new", adminFile + ".key", adminFile + ".key.new"} {
		err := os.Remove(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		gone = gone || err == nil
	}
	if !gone {
		return nil
	}
	return durable.SyncDir(dir)
}

// readSealedAuthority returns the copy of the Authority in dir, for use before the store is open.
func readSealedAuthority(dir string) (*v1.Authority, error) {
	text, err := os.ReadFile(filepath.Join(dir, sealedFile))
	if err != nil {
		return nil, err
	}
	a := meta.New[v1.Authority]("")
	if err := json.Unmarshal(text, a); err != nil {
		return nil, fmt.Errorf("%s: %w", sealedFile, err)
	}
	return a, nil
}

// Autolock reports whether managers start locked, as far as dir shows.
func Autolock(dir string) bool {
	a, err := readSealedAuthority(dir)
	return err == nil && a.Spec.Autolock
}

// UnlockKeyInMemory returns the unlock key for the process that replaces this one, "" if it is on disk.
func UnlockKeyInMemory(dir string) string {
	if !Autolock(dir) {
		return ""
	}
	unlockCache.Lock()
	defer unlockCache.Unlock()
	return unlockCache.given[dir]
}

// SetNextUnlockKey sets the key that is about to replace the unlock key. Both are tried from then on.
func SetNextUnlockKey(dir, text string) error {
	key, err := encryption.ParseUnlockKey(text)
	if err != nil {
		return err
	}
	unlockCache.Lock()
	defer unlockCache.Unlock()
	unlockCache.next[dir] = key
	return nil
}

// Unlock checks an unlock key against the Authority in the first store that can be read, or else against the copy in dir, and keeps it if
// it fits.
func Unlock(ctx context.Context, dir, text string, stores ...store.Store) error {
	key, err := encryption.ParseUnlockKey(text)
	if err != nil {
		return err
	}
	a, err := readSealedAuthority(dir)
	for _, s := range stores {
		o, failed := s.Get(ctx, authorityKey)
		if failed == nil {
			a, err = o.(*v1.Authority), nil
			break
		}
		if errors.Is(err, fs.ErrNotExist) {
			err = failed
		}
	}
	if err == nil {
		_, _, err = Unseal(a, key)
	}
	if err != nil {
		return err
	}
	return SetUnlockKey(dir, key)
}

// LockSettings say whether managers start locked, and which key unlocks them.
type LockSettings struct {
	Autolock  bool   // managers start locked
	UnlockKey string // "" leaves it as it is
}

// ReadLock returns the settings in the store. A manager needs the unlock key for that.
func ReadLock(ctx context.Context, dir string, s store.Store) (LockSettings, error) {
	o, err := s.Get(ctx, authorityKey)
	if err != nil {
		return LockSettings{}, err
	}
	a := o.(*v1.Authority)
	unlocks, err := unlockKeysFor(dir, a)
	if err != nil {
		return LockSettings{Autolock: a.Spec.Autolock}, err
	}
	_, _, unlock, err := unsealAny(a, unlocks)
	return LockSettings{a.Spec.Autolock, unlock}, err
}

// SetLock changes the settings in one commit, together with the data key: whoever has had the unlock key, or finds it on an old disk,
// cannot open what is written from then on. The leader reencrypts the rest. SyncAuthority takes over the result, whatever it is.
func SetLock(ctx context.Context, dir string, s store.Store, to LockSettings) error {
	o, err := s.Get(ctx, authorityKey)
	if err != nil {
		return err
	}
	c, err := s.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil {
		return err
	}
	cluster := c.Clone().(*v1.Cluster)
	number := max(cluster.Spec.DataKey, cluster.Status.DataKey, o.(*v1.Authority).Spec.DataKeyNumber) + 1
	a, ring, unlock, err := withNewDataKey(dir, o.(*v1.Authority), to.UnlockKey, number)
	switch {
	case err != nil, to.Autolock:
	case a.Spec.Autolock: // a kill after the commit must not lose it
		err = writeUnlockKey(dir, unlock)
	default: // nor one before the commit the present key
		err = SaveNextUnlockKey(dir, unlock)
	}
	if err != nil {
		return err
	}
	if to.UnlockKey != "" && len(a.Status.Former()) > 0 {
		a.Status.UnlockKeyNumber++
	}
	a.Spec.Autolock = to.Autolock
	cluster.Spec.DataKey = number
	cluster.Metadata.Generation++
	_, err = store.Encrypt(s, ring).Commit(ctx, store.UpdateOp(a), store.UpdateOp(cluster))
	return err
}

var authorityKey = meta.Key{Kind: v1.AuthorityKind.Name, Name: v1.AuthorityName}

// withNewDataKey returns an Authority with a new data key of this number, and the keyring with it. The former data keys stay in it, since
// others seal with them until they learn of the new one. It opens with the given unlock key, or with the present one if that is "".
func withNewDataKey(dir string, was *v1.Authority, unlock string, number int) (a *v1.Authority, next *encryption.Keyring, with string, err error) {
	unlocks, err := unlockKeysFor(dir, was)
	if err != nil {
		return nil, nil, "", err
	}
	_, ring, present, err := unsealAny(was, unlocks)
	if err != nil {
		return nil, nil, "", err
	}
	with = cmp.Or(unlock, present)
	a = store.Decrypt(was, ring).(*v1.Authority).Clone().(*v1.Authority)
	next = &encryption.Keyring{}
	next.CopyFrom(ring)
	if a.Spec.DataKey, err = next.NewDataKey(with); err != nil {
		return nil, nil, "", err
	}
	a.Spec.DataKeyNumber, a.Spec.FormerKeys.Plain = number, next.FormerKeys()
	for _, x := range meta.SecretsOf(a) {
		x.Sealed = ""
	}
	a.Metadata.Generation++
	return a, next, with, nil
}

// RotateDataKey gives the Authority in the store a new data key, if the number of its key is lower than the given one. SyncAuthority takes
// it over.
func RotateDataKey(ctx context.Context, dir string, s store.Store, number int) error {
	o, err := s.Get(ctx, authorityKey)
	if err != nil || o.(*v1.Authority).Spec.DataKeyNumber >= number {
		return err
	}
	a, next, _, err := withNewDataKey(dir, o.(*v1.Authority), "", number)
	if err != nil {
		return err
	}
	_, err = store.Encrypt(s, next).Commit(ctx, store.UpdateOp(a))
	return err
}
