package datadisk

import (
	"os"
	"path/filepath"
	"strings"
)

// Encryption says whether dm-crypt, which LUKS uses, lies between a file and its disks.
type Encryption int

// The values of Encryption. Of several disks, the least counts.
const (
	Unencrypted Encryption = iota
	UnknownEncryption
	Encrypted
)

// EncryptionOf examines the devices below a path.
func EncryptionOf(path string) Encryption { return encryptionOf(deviceOf(path)) }

// encryptionOf follows a device in sysfs through partitions, logical volumes, arrays and images.
func encryptionOf(device string) Encryption {
	dir, err := filepath.EvalSymlinks(device)
	if device == "" || err != nil {
		return UnknownEncryption
	}
	if _, err := os.Stat(filepath.Join(dir, "partition")); err == nil {
		return encryptionOf(filepath.Dir(dir))
	}
	// cryptsetup also begins the IDs of dm-verity and dm-integrity with CRYPT-.
	id, _ := os.ReadFile(filepath.Join(dir, "dm/uuid"))
	if strings.HasPrefix(string(id), "CRYPT-LUKS") || strings.HasPrefix(string(id), "CRYPT-PLAIN") {
		return Encrypted
	}
	if image, err := os.ReadFile(filepath.Join(dir, "loop/backing_file")); err == nil {
		return EncryptionOf(strings.TrimSpace(string(image)))
	}
	below, _ := filepath.Glob(filepath.Join(dir, "slaves/*"))
	if len(below) == 0 {
		return Unencrypted
	}
	least := Encrypted
	for _, d := range below {
		least = min(least, encryptionOf(d))
	}
	return least
}
