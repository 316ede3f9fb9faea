package relayserver

import (
	"maps"
	"os"
	"path/filepath"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/addons/sites/relay"
)

// readRecords reads registryFile, as any release has written it.
func readRecords(path string) (*records, error) {
	var stored struct {
		records
		// Relays from 0.2.3 to 0.2.6 keep these apart.
		LimitedUsers       map[string]relay.User `json:"limitedUsers"`
		LimitedInvitations map[string]invitation `json:"limitedInvitations"`
	}
	if err := readJSON(path, &stored); err != nil {
		return nil, err
	}
	r := stored.clone()
	maps.Copy(r.Users, stored.LimitedUsers)
	maps.Copy(r.Invitations, stored.LimitedInvitations)
	for _, code := range meta.SortedKeys(r.Approvals) { // before 0.2.6, they are the only record of installations
		if a := r.Approvals[code]; !a.isOpen() {
			r.recordInstallation(code, a, a.Done)
		}
	}
	return r, nil
}

// firstAddress returns the address with which a relay has begun, or "". Before 0.2.6, only AdminTokenFile has it.
func firstAddress(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, AdminTokenFile))
	first, _ := relay.ParseToken(relay.UserToken, string(text))
	return first.Address
}
