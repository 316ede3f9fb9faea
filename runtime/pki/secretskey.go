package pki

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store/durable"
)

const secretsKeyFile = "secrets.key"

// OpenSecretsKey reads the key that opens what is delivered to this node, or makes one. lost reports whether a damaged key was replaced:
// the managers deliver everything again when they learn the new one. If err is not nil, the key is not on disk, and SaveSecretsKey should
// be tried again.
func OpenSecretsKey(dir string) (key *encryption.NodeKey, lost bool, err error) {
	if key, err = ReadSecretsKey(dir); err == nil {
		return key, false, nil
	}
	lost = !errors.Is(err, fs.ErrNotExist)
	key = encryption.NewNodeKey()
	return key, lost, SaveSecretsKey(dir, key)
}

// ReadSecretsKey is like OpenSecretsKey, but makes no key.
func ReadSecretsKey(dir string) (*encryption.NodeKey, error) {
	text, err := os.ReadFile(filepath.Join(dir, secretsKeyFile))
	if err != nil {
		return nil, err
	}
	return encryption.ParseNodeKey(text)
}

// SaveSecretsKey saves the key for the next start.
func SaveSecretsKey(dir string, key *encryption.NodeKey) error {
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = durable.Write(filepath.Join(dir, secretsKeyFile), key.Text())
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", secretsKeyFile, err)
	}
	return nil
}
