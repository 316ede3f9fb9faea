package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store/durable"
)

// Files that are being written have these names. A kill may leave them behind.
const tempPrefix, tempSuffix = ".warren-backup-", ".unfinished"

// Save writes a backup to a file that only its owner can read. The file gets its name only after Open has accepted it.
func (b *Backup) Save(path, passphrase string) error {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return fmt.Errorf("write backup: %s is a directory; name a file in it", path)
	}
	f, err := os.CreateTemp(filepath.Dir(path), tempPrefix+"*"+tempSuffix) // mode 0600
	if err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	err = b.fill(f, passphrase)
	if err = errors.Join(err, f.Close()); err == nil {
		_, err = Open(f.Name(), passphrase)
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return fmt.Errorf("write backup %s: %w", path, errors.Join(err, os.Remove(f.Name())))
	}
	if err := durable.SyncDir(filepath.Dir(path)); err != nil {
		return fmt.Errorf("write backup %s: %w", path, err)
	}
	return nil
}

func (b *Backup) fill(f *os.File, passphrase string) error {
	w, err := encryption.NewWriter(f, passphrase)
	if err == nil {
		err = b.Write(w)
	}
	if err == nil {
		err = w.Close()
	}
	if err == nil {
		err = f.Sync()
	}
	return err
}

// Open reads a file with the first passphrase that fits.
func Open(path string, passphrases ...string) (*Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open backup: %w", err)
	}
	defer f.Close()
	r, err := encryption.NewReader(f, passphrases...)
	if err != nil {
		return nil, fmt.Errorf("open backup %s: %w", path, err)
	}
	b, err := Read(r)
	if err != nil {
		return nil, fmt.Errorf("open backup %s: %w", path, err)
	}
	return b, nil
}

// RemoveUnfinished removes what killed calls of Save have left in a directory, to which nobody else writes.
func RemoveUnfinished(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), tempPrefix) && strings.HasSuffix(e.Name(), tempSuffix) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}
