package release

import (
	"errors"
	"fmt"
	"io/fs"

	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/pki"
)

// DefaultKeysFile has the public keys whose releases a machine runs.
const DefaultKeysFile = "/etc/warren/release-keys"

// ErrNoKeys means that the file of keys is missing or empty.
var ErrNoKeys = errors.New("no release key")

// ReadKeys reads public SSH keys, one a line. Callers read them for each use, so that a change needs no restart.
func ReadKeys(file string) ([]pki.SigningKey, error) {
	text, err := textfile.Read(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the release keys: %w", err)
	}
	keys, err := pki.ParseSigningKeys(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w in %s; put the signer's public key there: warrenctl help releases", ErrNoKeys, file)
	}
	return keys, nil
}
