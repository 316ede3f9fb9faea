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
	if _, isUploaded := out.Source(); !isUploaded || m.ReadOnly {
		return
	}
	if c.hasFile(m.Source, isDecrypted) {
		c.warn(here, "is read-only, so that what is encrypted in %s never reaches a disk in the clear; "+
			"write :ro, and mount what tasks change separately", near)
		return
	}
	out.Writable = true
	remark := ""
	if out.Config != "" { // whose files have no write permission by default
		out.Mode = map[string]string{"": "0644", "0555": "0755"}[out.Mode]
	}
	if out.Config != "" && out.UID == nil {
		remark = "belongs to the task's user; "
	}
	if out.Secret != "" && c.hasFile(m.Source, isSecret) {
		remark = "a private file reaches the node's disk unencrypted if a task opens it for writing; "
	}
	c.warn(here, "%swhat a replica writes there stays on its node, and does not reach %s, other tasks or backups; "+
		"for data name a volume in its place, and if tasks only read, write :ro", remark, near)
}

func isDecrypted(info fs.FileInfo) bool {
	_, ok := info.(Decrypted)
	return ok
}

// hasFile reports whether a file matches, or any that is uploaded with a directory.
func (c *converter) hasFile(name string, matches func(fs.FileInfo) bool) bool {
	info, err := c.tree.Stat(name)
	if err != nil {
		return false
	}
	if found := matches(info); found || !info.IsDir() {
		return found
	}
	entries, _ := visible(c.tree, name) // they have been read
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		child := filepath.Join(name, e.Name())
		if e.Type() == fs.ModeSymlink { // which may lead in a circle
			info, err := c.tree.Stat(child)
			return err == nil && matches(info)
		}
		return e.Name() != ".git" && c.hasFile(child, matches)
	})
}
