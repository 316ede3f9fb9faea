package compose

import (
	"path/filepath"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

// uploadTimeZone converts a file with the time zone as release 0.2.3 did: it took that of this machine, or none.
func (c *converter) uploadTimeZone(here []string, m types.ServiceVolumeConfig, out v1.Mount) (v1.Mount, bool) {
	info, err := c.tree.Stat(m.Source)
	switch {
	case err != nil:
		return out, false
	case info.IsDir():
		return c.directory(here, m, filepath.Base(m.Source), out)
	}
	return c.bindFile(here, m, filepath.Base(m.Source), info, out)
}
