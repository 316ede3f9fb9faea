package pki

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/encryption/kdftest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// locking is a manager whose authority is in a store with a Cluster.
type locking struct {
	t    *testing.T
	dir  string
	s    *memstore.Store
	ring encryption.Keyring
}

func newLocking(t *testing.T) *locking {
	dir, _, s := sealedAway(t)
	l := &locking{t: t, dir: dir, s: s}
	if _, err := s.Commit(t.Context(), store.CreateOp(meta.New[v1.Cluster](v1.ClusterName))); err != nil {
		t.Fatal(err)
	}
	l.settles(dir, nil)
	return l
}

func (l *locking) settles(dir string, want error) {
	l.t.Helper()
	if err := SyncAuthority(l.t.Context(), dir, l.s, &l.ring); !errors.Is(err, want) {
		l.t.Fatalf("%s: %v, not %v", dir, err, want)
	}
}

func (l *locking) sets(to LockSettings) {
	l.t.Helper()
	if err := SetLock(l.t.Context(), l.dir, l.s, to); err != nil {
		l.t.Fatal(err)
	}
}

// restarted forgets what the process knew.
func restarted(dir string) { forgetUnlockKeys(dir) }

// holdsKey tells whether any file of a directory has a key, or an administrator's is there.
func holdsKey(t *testing.T, dir, key string) bool {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		data, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(data, []byte(key)) {
			return true
		}
	}
	return keeps(dir, "admin.key")
}

// TestLock: with the lock nothing on disk opens the authority, and only the new key does.
func TestLock(t *testing.T) {
	l := newLocking(t)
	if _, err := OpenServerTLS(l.dir, "m", "127.0.0.1"); err != nil || !keeps(l.dir, "admin.key", "server.key") {
		t.Fatal(err)
	}
	before, _ := l.ring.Seal([]byte("s3cr3t"), nil)
	old, err := ReadLock(t.Context(), l.dir, l.s)
	if err != nil || old.Autolock || old.UnlockKey == "" {
		t.Fatalf("%+v %v", old, err)
	}
	key := encryption.NewUnlockKey()
	if err := SetNextUnlockKey(l.dir, key); err != nil {
		t.Fatal(err)
	}
	l.sets(LockSettings{Autolock: true, UnlockKey: key})
	l.settles(l.dir, nil)
	if now, err := ReadLock(t.Context(), l.dir, l.s); err != nil || now != (LockSettings{true, key}) || UnlockKeyInMemory(l.dir) != key {
		t.Errorf("%+v %v", now, err)
	}
	if l.ring.IsCurrent(before) {
		t.Error("the data key is the one that the old unlock key opens")
	}
	if holdsKey(t, l.dir, key) || keeps(l.dir, "unlock.key") || !Autolock(l.dir) {
		t.Error("the disk opens the authority")
	}
	if _, err := OpenServerTLS(l.dir, "m", "127.0.0.1"); err != nil || keeps(l.dir, "admin.key") {
		t.Errorf("a key of an administrator lies on the disk: %v", err)
	}

	restarted(l.dir)
	l.ring = encryption.Keyring{}
	l.settles(l.dir, ErrLocked)
	if err := CheckAuthority(l.dir); !errors.Is(err, ErrLocked) || !strings.Contains(err.Error(), "warrenctl cluster unlock") {
		t.Errorf("what people are told: %v", err)
	}
	if _, err := OpenServerTLS(l.dir, "m", "127.0.0.1"); err != nil {
		t.Errorf("it does not answer: %v", err)
	}
	for _, wrong := range []string{encryption.NewUnlockKey(), old.UnlockKey} {
		if err := Unlock(t.Context(), l.dir, wrong, l.s); !errors.Is(err, encryption.ErrWrongUnlockKey) || !l.ring.Locked() {
			t.Errorf("a wrong key: %v", err)
		}
	}
	if err := Unlock(t.Context(), l.dir, "nonsense", l.s); err == nil {
		t.Error("nonsense opens it")
	}
	if err := Unlock(t.Context(), l.dir, strings.ToLower(key)+"\n", l.s); err != nil {
		t.Fatal(err)
	}
	l.settles(l.dir, nil)
	if plain, err := l.ring.Open(before, nil); err != nil || string(plain) != "s3cr3t" {
		t.Errorf("what was sealed before the lock: %q %v", plain, err)
	}

	l.sets(LockSettings{})
	l.settles(l.dir, nil)
	restarted(l.dir)
	l.settles(l.dir, nil)
	if !keeps(l.dir, "unlock.key") || Autolock(l.dir) {
		t.Error("without the lock the key is on the disk")
	}
	if _, err := OpenServerTLS(l.dir, "m", "127.0.0.1"); err != nil || !keeps(l.dir, "admin.key") {
		t.Errorf("the administrator has no key again: %v", err)
	}
}

// TestLockCutOff: whoever is killed anywhere on the way has the old key or the new one, and no other state.
func TestLockCutOff(t *testing.T) {
	l := newLocking(t)
	key := encryption.NewUnlockKey()
	if err := SetNextUnlockKey(l.dir, key); err != nil {
		t.Fatal(err)
	}
	restarted(l.dir) // before the commit
	l.settles(l.dir, nil)

	l.sets(LockSettings{Autolock: true, UnlockKey: key})
	restarted(l.dir) // before anything of it is on the disk
	if !keeps(l.dir, "unlock.key") {
		t.Fatal("the test is none")
	}
	for _, name := range []string{"unlock.key.new", "admin.key.new"} { // a power cut left them while they were written
		if err := os.WriteFile(filepath.Join(l.dir, name), []byte("key"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l.settles(l.dir, ErrLocked)
	for _, name := range []string{"unlock.key", "unlock.key.new", "admin.key.new"} {
		if keeps(l.dir, name) {
			t.Errorf("%s of before stays on the disk", name)
		}
	}
	if err := Unlock(t.Context(), l.dir, key, l.s); err != nil {
		t.Fatal(err)
	}
	l.settles(l.dir, nil)

	next := encryption.NewUnlockKey()
	l.sets(LockSettings{Autolock: true, UnlockKey: next})
	restarted(l.dir) // while the copy still opens with the key of before
	if err := Unlock(t.Context(), l.dir, key, l.s); !errors.Is(err, encryption.ErrWrongUnlockKey) {
		t.Errorf("the key of before: %v", err)
	}
	if err := Unlock(t.Context(), l.dir, next, l.s); err != nil {
		t.Fatal(err)
	}
	l.settles(l.dir, nil)

	l.sets(LockSettings{})
	restarted(l.dir) // while the copy says that there is a lock
	l.settles(l.dir, nil)
	if !keeps(l.dir, "unlock.key") || Autolock(l.dir) {
		t.Error("the lock is there still")
	}
}

// TestLockMissedWhileRunning: a manager that was cut off while the unlock key was replaced is locked, though it knows the data keys of before: what
// it wrote with them, the old unlock key would open.
func TestLockMissedWhileRunning(t *testing.T) {
	l := newLocking(t)
	locks := func(key string) {
		t.Helper()
		if err := SetNextUnlockKey(l.dir, key); err != nil {
			t.Fatal(err)
		}
		l.sets(LockSettings{Autolock: true, UnlockKey: key})
		l.settles(l.dir, nil)
	}
	other, cutOff := filepath.Join(t.TempDir(), "keys"), &encryption.Keyring{}
	joins := func() {
		t.Helper()
		data, err := exportAuthority(l.dir, true)
		if err := errors.Join(err, os.MkdirAll(other, 0o700), ImportAuthority(other, data), SyncAuthority(t.Context(), other, l.s, cutOff)); err != nil {
			t.Fatal(err)
		}
	}
	isLocked := func() {
		t.Helper()
		if err := SyncAuthority(t.Context(), other, l.s, cutOff); !errors.Is(err, ErrLocked) || !cutOff.Locked() {
			t.Errorf("%v; its ring is locked: %v", err, cutOff.Locked())
		}
	}
	joins()
	locks(encryption.NewUnlockKey()) // which the other does not hear of
	isLocked()
	joins()
	next := encryption.NewUnlockKey()
	locks(next)
	isLocked()
	if err := Unlock(t.Context(), other, next, l.s); err != nil {
		t.Fatal(err)
	}
	if err := SyncAuthority(t.Context(), other, l.s, cutOff); err != nil || cutOff.Locked() {
		t.Errorf("with the new key: %v", err)
	}
}

// TestWrongKeyIsTriedOnce: a manager that waits for the unlock key looks each second whether what it has opens the authority.
func TestWrongKeyIsTriedOnce(t *testing.T) {
	l := newLocking(t)
	key := encryption.NewUnlockKey()
	l.sets(LockSettings{Autolock: true, UnlockKey: key})
	if err := SetUnlockKey(l.dir, encryption.NewUnlockKey()); err != nil {
		t.Fatal(err)
	}
	before := kdftest.Derivations()
	l.settles(l.dir, ErrLocked)
	l.settles(l.dir, ErrLocked)
	if n := kdftest.Derivations() - before; n != 1 {
		t.Errorf("%d derivations, want 1", n)
	}
	if err := Unlock(t.Context(), l.dir, key, l.s); err != nil {
		t.Fatal(err)
	}
	l.settles(l.dir, nil)
}

// TestLockedColleagues: the key goes to who becomes a manager, stays in its memory, and goes to nobody who was one before.
func TestLockedColleagues(t *testing.T) {
	l := newLocking(t)
	key := encryption.NewUnlockKey()
	_ = SetNextUnlockKey(l.dir, key)
	l.sets(LockSettings{Autolock: true, UnlockKey: key})
	l.settles(l.dir, nil)
	desk, err := OpenIssuer(l.dir, l.s, time.Now)
	if err != nil {
		t.Fatal(err)
	}
	for _, fresh := range []bool{true, false} {
		data, err := desk.ExportAuthority(fresh)
		if err != nil {
			t.Fatal(err)
		}
		var b authorityExport
		if err := json.Unmarshal(data, &b); err != nil || (b.Unlock == key) != fresh {
			t.Errorf("fresh %v: %+v %v", fresh, b, err)
		}
		other := filepath.Join(t.TempDir(), "keys")
		if err := errors.Join(os.MkdirAll(other, 0o700), ImportAuthority(other, data)); err != nil {
			t.Fatal(err)
		}
		if holdsKey(t, other, key) {
			t.Error("the key is on a disk")
		}
		if locked := errors.Is(CheckAuthority(other), ErrLocked); locked == fresh {
			t.Errorf("fresh %v: locked %v", fresh, locked)
		}
		if err := RemoveAuthority(other); err != nil || UnlockKeyInMemory(other) != "" {
			t.Errorf("a worker knows the key: %v", err)
		}
	}
}

// TestLockEndsForLocked: a manager that is locked when the lock ends finds no key, and others may give it theirs.
func TestLockEndsForLocked(t *testing.T) {
	l := newLocking(t)
	key := encryption.NewUnlockKey()
	_ = SetNextUnlockKey(l.dir, key)
	l.sets(LockSettings{Autolock: true, UnlockKey: key})
	l.settles(l.dir, nil)
	data, err := exportAuthority(l.dir, false)
	other := filepath.Join(t.TempDir(), "keys")
	if err := errors.Join(err, os.MkdirAll(other, 0o700), ImportAuthority(other, data)); err != nil {
		t.Fatal(err)
	}
	l.settles(other, ErrLocked)
	l.sets(LockSettings{})
	l.settles(l.dir, nil)
	l.settles(other, os.ErrNotExist)
	data, err = exportAuthority(l.dir, false)
	if err := errors.Join(err, ImportAuthority(other, data)); err != nil {
		t.Fatal(err)
	}
	l.settles(other, nil)
}

func TestUnlockDerivesOnce(t *testing.T) {
	l := newLocking(t)
	key := encryption.NewUnlockKey()
	l.sets(LockSettings{Autolock: true, UnlockKey: key})
	for range 2 {
		restarted(l.dir)
		l.settles(l.dir, ErrLocked)
		before := kdftest.Derivations()
		if err := Unlock(t.Context(), l.dir, key, l.s); err != nil {
			t.Fatal(err)
		}
		l.settles(l.dir, nil)
		l.settles(l.dir, nil)
		if err := CheckAuthority(l.dir); err != nil {
			t.Fatal(err)
		}
		if n := kdftest.Derivations() - before; n != 1 {
			t.Errorf("%d derivations, want 1", n)
		}
		if err := Unlock(t.Context(), l.dir, encryption.NewUnlockKey(), l.s); !errors.Is(err, encryption.ErrWrongUnlockKey) {
			t.Errorf("another key after the right one: %v, want that it is refused", err)
		}
	}
}

func TestFirstStartDerivesOnce(t *testing.T) {
	before := kdftest.Derivations()
	newLocking(t)
	if n := kdftest.Derivations() - before; n != 1 {
		t.Errorf("%d derivations, want 1", n)
	}
}
