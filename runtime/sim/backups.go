package sim

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups/backuptargets"
)

// unlockBackups stands for the derivation of keys.
func unlockBackups(s backuptargets.Settings) (backuptargets.Grants, error) {
	return func(content v1.BackupContent, volume string) (v1.Values, error) {
		return v1.Values{string(content) + volume: s.Passphrase}, nil
	}, nil
}
