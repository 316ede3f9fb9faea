package pki

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store/durable"
)

const (
	// nextUnlockFile has the keys that were to replace the one in unlockFile, newest first.
	nextUnlockFile = "unlock.next"
	// maxNextUnlockKeys allows for rotations that overlap, of which any may be the last to commit.
	maxNextUnlockKeys = 8
)

var savingNextUnlockKey sync.Mutex

// SaveNextUnlockKey is SetNextUnlockKey for managers that start unattended, whose key nobody could enter after a power cut.
func SaveNextUnlockKey(dir, text string) error {
	key, err := encryption.ParseUnlockKey(text)
	if err != nil {
		return err
	}
	savingNextUnlockKey.Lock()
	defer savingNextUnlockKey.Unlock()
	keys := nextUnlockKeys(dir)
	if slices.Contains(keys, key) {
		return nil
	}
	keys = slices.Insert(keys[:min(len(keys), maxNextUnlockKeys-1)], 0, key)
	return durable.Write(filepath.Join(dir, nextUnlockFile), []byte(strings.Join(keys, "\n")+"\n"))
}

// laterUnlockKeys returns the keys that may have replaced the usual one. That in unlockFile is among them, since
// --unlock-key-file may still bring the first key, also on a machine that has joined or was recovered since.
func laterUnlockKeys(dir string, a *v1.Authority) []string {
	if a.Spec.DataKeyNumber == 0 { // which grows with each new unlock key
		return nil
	}
	return slices.Concat(unlockKeysIn(dir, unlockFile), nextUnlockKeys(dir))
}

func nextUnlockKeys(dir string) []string { return unlockKeysIn(dir, nextUnlockFile) }

func unlockKeysIn(dir, file string) []string {
	text, _ := os.ReadFile(filepath.Join(dir, file)) // it need not exist
	return slices.DeleteFunc(strings.Fields(string(text)), func(key string) bool {
		_, err := encryption.ParseUnlockKey(key)
		return err != nil
	})
}

// KeyFilesFor returns the files that a backup with this Authority needs in place of those in dir, which lag behind the
// store while the unlock key is being replaced.
func KeyFilesFor(dir string, a *v1.Authority) (map[string][]byte, error) {
	if a.Spec.Autolock || len(nextUnlockKeys(dir)) == 0 {
		return nil, nil
	}
	unlocks, err := unlockKeysFor(dir, a)
	if err != nil {
		return nil, err
	}
	_, _, unlock, err := unsealAny(a, unlocks)
	if err != nil {
		return nil, fmt.Errorf("keys in %s: %w", dir, err)
	}
	sealed, err := encodeSealed(a)
	return map[string][]byte{unlockFile: []byte(unlock + "\n"), sealedFile: sealed}, err
}
