package check

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/host/machine/datadisk"
)

// encryption says whether the data is encrypted, and names the parts on other disks for which that differs.
// A plain disk is a choice, and no reason for a warning.
func encryption(dataDir string) []Finding {
	existing := dataDir
	for isMissing(existing) && existing != filepath.Dir(existing) {
		existing = filepath.Dir(existing)
	}
	state := datadisk.EncryptionOf(existing)
	return append([]Finding{judgeEncryption(dataDir, state)}, otherEncryption(dataDir, state)...)
}

func otherEncryption(dir string, ofDir datadisk.Encryption) (out []Finding) {
	entries, _ := os.ReadDir(dir) // a new machine has none
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if entry.Type().IsRegular() || isMissing(path) {
			continue
		}
		state := datadisk.EncryptionOf(path)
		if state != ofDir {
			out = append(out, judgeEncryption(path, state))
		}
		if entry.Name() == "volumes" { // each may have a disk of its own
			out = append(out, otherEncryption(path, state)...)
		}
	}
	return out
}

func judgeEncryption(dir string, state datadisk.Encryption) Finding {
	switch state {
	case datadisk.Encrypted:
		return ok("%s is encrypted with dm-crypt", dir)
	case datadisk.Unencrypted:
		return ok("%s is not encrypted with dm-crypt; see warrenctl help disk-encryption", dir)
	default:
		return skipped("cannot tell whether %s is encrypted: its block device is unknown", dir)
	}
}

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
