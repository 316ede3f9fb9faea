package datadisk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestEncryption(t *testing.T) {
	sys := t.TempDir()
	for name, text := range map[string]string{
		"sda/sda1/partition":        "1",
		"luks/dm/uuid":              "CRYPT-LUKS2-1-warren",
		"verity/dm/uuid":            "CRYPT-VERITY-1-root",
		"lvm/slaves/a/dm/uuid":      "CRYPT-LUKS1-1-pv",
		"mixed/slaves/a/dm/uuid":    "CRYPT-LUKS2-1-a",
		"mixed/slaves/sdb/size":     "1",
		"deleted/loop/backing_file": filepath.Join(sys, "image (deleted)"),
	} {
		path := filepath.Join(sys, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for device, want := range map[string]Encryption{
		"luks": Encrypted, "lvm": Encrypted,
		"sda/sda1": Unencrypted, "verity": Unencrypted, "mixed": Unencrypted,
		"deleted": UnknownEncryption, "zfs": UnknownEncryption,
	} {
		if got := encryptionOf(filepath.Join(sys, device)); got != want {
			t.Errorf("encryption of %s = %d, want %d", device, got, want)
		}
	}
}
