package sim

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
)

// unlockBackups stands for the derivation of keys.
func unlockBackups(s backups.Settings) (backups.Grants, error) {
	return func(content v1.BackupContent, volume string) (v1.Values, error) {
		return v1.Values{string(content) + volume: s.Passphrase}, nil
	}, nil
}
