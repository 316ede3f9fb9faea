package sops

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"filippo.io/age"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest/textfile"
)

// Keys are private age keys.
type Keys struct {
	from     string // for messages
	byPublic map[string]age.Identity
}

func (k Keys) public() []string { return meta.SortedKeys(k.byPublic) }

// add adds the keys in a text as age-keygen writes it, and skips all else, such as the keys of plugins. It drops the errors of age, which
// may quote a part of a key.
func (k *Keys) add(data []byte) {
	if k.byPublic == nil {
		k.byPublic = map[string]age.Identity{}
	}
	if decoded, err := textfile.Decode(data); err == nil {
		data = decoded
	}
	for line := range strings.Lines(string(data)) {
		line, _, _ = strings.Cut(line, "#")
		for word := range strings.FieldsSeq(line) {
			if id, err := age.ParseX25519Identity(word); err == nil {
				k.byPublic[id.Recipient().String()] = id
			} else if id, err := age.ParseHybridIdentity(word); err == nil {
				k.byPublic[id.Recipient().String()] = id
			}
		}
	}
}

func (k Keys) check() (Keys, error) {
	if len(k.byPublic) == 0 {
		return k, fmt.Errorf("%s has no private age key, a line like AGE-SECRET-KEY-1... as age-keygen writes it", k.from)
	}
	return k, nil
}

// ErrNoUserKey means that UserKeys has found no key, not even an unusable one.
var ErrNoUserKey = errors.New("no key was given")

// UserKeys returns the keys of the user from where sops takes them: SOPS_AGE_KEY, SOPS_AGE_KEY_FILE, and sops/age/keys.txt in the user's
// directory of settings.
func UserKeys(getenv func(string) string) (Keys, error) {
	var k Keys
	var from []string
	if key := getenv("SOPS_AGE_KEY"); key != "" {
		k.add([]byte(key))
		from = append(from, "SOPS_AGE_KEY")
	}
	if name := getenv("SOPS_AGE_KEY_FILE"); name != "" {
		data, err := os.ReadFile(name)
		if pathErr := new(fs.PathError); errors.As(err, &pathErr) { // its name may be a key in the wrong variable
			return k, fmt.Errorf("the file in SOPS_AGE_KEY_FILE cannot be read: %w", pathErr.Err)
		}
		k.add(data)
		from = append(from, name)
	}
	dir := getenv("XDG_CONFIG_HOME")
	if dir == "" {
		dir, _ = os.UserConfigDir() // a user without a home has no such file
	}
	name := filepath.Join(dir, "sops", "age", "keys.txt")
	if data, err := os.ReadFile(name); err == nil && dir != "" {
		k.add(data)
		from = append(from, name)
	} else if len(from) == 0 && (dir == "" || errors.Is(err, fs.ErrNotExist)) {
		return k, fmt.Errorf("%w; set SOPS_AGE_KEY_FILE or SOPS_AGE_KEY, or put it into %s", ErrNoUserKey, name)
	} else if len(from) == 0 {
		return k, fmt.Errorf("the key cannot be read: %w", err)
	}
	k.from = strings.Join(from, " with ")
	return k.check()
}
