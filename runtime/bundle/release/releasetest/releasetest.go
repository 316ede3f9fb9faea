// Package releasetest stores programs for unit tests, as a release.Fetcher does.
package releasetest

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"github.com/opencontainers/go-digest"
	"golang.org/x/crypto/ssh"

	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/pki"
)

// Store puts a program into a directory. The statement needs only its Build. With a nil key, it is not signed.
//
// It spells the format out, because installed programs read what later ones have stored: it must not change.
func Store(dir string, program []byte, s release.Statement, key ssh.Signer) error {
	s.Arch = cmp.Or(s.Arch, runtime.GOARCH)
	s.Size = int64(len(program))
	s.SHA256 = digest.FromBytes(program).Encoded()
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	envelope := map[string]any{"statement": string(text)}
	if key != nil {
		armored, err := pki.SignSSH(text, key, "warren-release")
		if err != nil {
			return err
		}
		envelope["signatures"] = []string{string(armored)}
	}
	data, err := json.Marshal(envelope)
	return errors.Join(err, os.MkdirAll(dir, 0o700),
		os.WriteFile(filepath.Join(dir, "release.json"), data, 0o600),
		os.WriteFile(filepath.Join(dir, "warren"), program, 0o755))
}
