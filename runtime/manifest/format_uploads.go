package manifest

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// wasWritableUpload reports whether 0.2.6 made a writable Secret or Config of the directory at a mount, and no volume.
func wasWritableUpload(m v1.Mount) bool {
	return strings.HasPrefix(m.Target(), "/etc/") || strings.HasPrefix(m.Target(), "/docker-entrypoint")
}
