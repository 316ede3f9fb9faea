package wireguard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/store/durable"
)

const keyFile = "keys/mesh.key"

// keys are the private keys of this node: the one in use and, while it is being replaced, the next one. The file has one per line.
type keys struct {
	path string
	all  []wgtypes.Key
	made time.Time // when the first of them was written, if the clock was right
}

func (k keys) current() wgtypes.Key { return k.all[0] }

// announced returns the key that others should expect.
func (k keys) announced() wgtypes.Key { return k.all[len(k.all)-1] }

// openKeys reads the keys, or generates the first one if there is none or the file is damaged: the others learn the new key.
func openKeys(path string) (keys, error) {
	k := keys{path: path, made: time.Now()}
	if info, err := os.Stat(path); err == nil {
		k.made = info.ModTime()
	}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return k, err
	}
	for _, line := range strings.Fields(string(text)) {
		key, err := wgtypes.ParseKey(line)
		if err != nil {
			k.all = nil
			break
		}
		k.all = append(k.all, key)
	}
	if len(k.all) > 0 {
		return k, nil
	}
	first, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return k, err
	}
	return k.save(first)
}

// save replaces the keys. After a power cut the file has either the old or the new ones.
func (k keys) save(all ...wgtypes.Key) (keys, error) {
	var text strings.Builder
	for _, key := range all {
		text.WriteString(key.String() + "\n")
	}
	if err := os.MkdirAll(filepath.Dir(k.path), 0o700); err != nil {
		return k, err
	}
	if err := durable.Write(k.path, []byte(text.String())); err != nil {
		return k, fmt.Errorf("write the key of the mesh: %w", err)
	}
	made := k.made
	if len(k.all) == 0 || k.all[0] != all[0] {
		made = time.Now()
	}
	return keys{k.path, all, made}, nil
}
