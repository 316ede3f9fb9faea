package check

import (
	"errors"
	"os"
	"strings"

	"warren.io/warren/runtime/bundle/release"
)

// releaseKeys examines the keys whose releases the node would run. It finds nothing if upgrades were never turned on.
func releaseKeys(file string) []Finding {
	const manual = "warrenctl help releases"
	keys, err := release.ReadKeys(file)
	isDefault := file == "" || file == release.DefaultKeysFile
	switch {
	case errors.Is(err, release.ErrNoKeys) && isDefault:
		return nil
	case errors.Is(err, release.ErrNoKeys):
		return []Finding{warning("it refuses all upgrades: there is no release key in %s", file).try(manual)}
	case err != nil:
		return []Finding{warning("it refuses all upgrades: %v", err).try(manual)}
	}
	if info, err := os.Stat(file); err == nil && info.Mode().Perm()&0o022 != 0 {
		return []Finding{warning("other users can add release keys to %s", file).try("chmod go-w %s", file)}
	}
	var signers []string
	for _, key := range keys {
		signers = append(signers, key.String())
	}
	return []Finding{ok("it accepts releases signed by %s", strings.Join(signers, " or "))}
}
