package compose

import (
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

// allowWrites makes an uploaded file or directory writable, unless the Compose file says :ro.
func (c *converter) allowWrites(here []string, m types.ServiceVolumeConfig, near string, out *v1.Mount) {
	if _, isUploaded := out.Source(); !isUploaded || m.ReadOnly || c.earlier {
		return
	}
	if c.hasDecrypted(m.Source) {
		c.warn(here, "is read-only, so that what is encrypted in %s never reaches a disk in the clear; "+
			"write :ro, and mount what tasks change separately", near)
		return
	}
	out.Writable, c.corrected = true, true
	owner := ""
	if out.Config != "" { // whose files have no write permission by default
		out.Mode = map[string]string{"": "0644", "0555": "0755"}[out.Mode]
		owner = "belongs to the task's user; "
	}
	c.warn(here, "%swhat a replica writes there stays on its node, and does not reach %s, other tasks or backups; "+
		"for data name a volume in its place, and if tasks only read, write :ro", owner, near)
}

// hasDecrypted reports whether a file, or any that is uploaded with a directory, is encrypted in the tree.
func (c *converter) hasDecrypted(name string) bool {
	info, err := c.tree.Stat(name)
	if _, isDecrypted := info.(Decrypted); isDecrypted || err != nil || !info.IsDir() {
		return isDecrypted
	}
	entries, _ := visible(c.tree, name) // they have been read
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		child := filepath.Join(name, e.Name())
		if e.Type() == fs.ModeSymlink { // which may lead in a circle
			info, _ := c.tree.Stat(child)
			_, isDecrypted := info.(Decrypted)
			return isDecrypted
		}
		return e.Name() != ".git" && c.hasDecrypted(child)
	})
}
