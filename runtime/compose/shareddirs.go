package compose

import (
	"iter"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

// shareDirectory reports whether a directory below /etc becomes a volume after all, so that one service sees what
// another writes, as nginx has to see the certificates of certbot.
func (c *converter) shareDirectory(dir string) bool {
	// A volume would have a decrypted file on disk in the clear.
	return c.isWrittenForOthers(dir) && !c.overlapsVolume(dir) && !c.hasFile(dir, isDecrypted) && !c.runsOnUploads(dir)
}

// runsOnUploads reports whether the cluster has given services their own copies of a directory. A volume would hide
// what they have written, and stop following the files. Sharing does begin when a second service joins one.
func (c *converter) runsOnUploads(dir string) bool {
	if c.deployed == nil {
		return false
	}
	uploaders, isJoined := map[string]bool{}, false
	for s, m := range c.bindMounts() {
		if _, isEnabled := c.project.Services[s.Name]; m.Source != dir || !isEnabled {
			continue
		}
		if hasUploadAt(c.deployed(c.name(s.Name)), m.Target) {
			uploaders[s.Name] = true
		} else {
			isJoined = true
		}
	}
	return len(uploaders) > 1 || len(uploaders) == 1 && !isJoined
}

func hasUploadAt(s *v1.Service, target string) bool {
	return s != nil && slices.ContainsFunc(s.Spec.Mounts, func(m v1.Mount) bool {
		_, isUpload := m.Source()
		return isUpload && m.Target() == target
	})
}

// certificatePath matches the usual names of directories in which a service renews certificates.
var certificatePath = regexp.MustCompile(`(?i)(^|[^a-z])(certs?|certificates|certbot|letsencrypt|acme|ssl|tls)($|[^a-z])`)

// isWrittenForOthers reports whether several services mount a directory, and one of them writes it below /etc. A
// missing :ro does not show that: many files omit it for settings, whose edits have to keep arriving. So another mount
// must have :ro, or the directory must be one for certificates.
func (c *converter) isWrittenForOthers(dir string) bool {
	near, _ := c.relative(dir)
	users, hasCertificates := map[string]bool{}, certificatePath.MatchString(near)
	var hasWriter, hasReader bool
	for s, m := range c.bindMounts() {
		if m.Source != dir {
			continue
		}
		if choosesNodes(s.Deploy) { // a volume would tie all of them to one node
			return false
		}
		users[s.Name] = true
		hasWriter = hasWriter || !m.ReadOnly && strings.HasPrefix(m.Target, "/etc/")
		hasReader = hasReader || m.ReadOnly
		hasCertificates = hasCertificates || certificatePath.MatchString(m.Target)
	}
	isMeantForWrites := hasReader || hasCertificates
	return hasWriter && isMeantForWrites && len(users) > 1
}

func choosesNodes(d *types.DeployConfig) bool {
	if d == nil {
		return false
	}
	p := d.Placement
	return strings.HasPrefix(d.Mode, "global") || len(p.Constraints)+len(p.Preferences) > 0 || p.MaxReplicas > 0
}

// overlapsVolume reports whether a directory above or below dir may be a volume. checkNestedDirs refuses two of them.
func (c *converter) overlapsVolume(dir string) bool {
	isBelow := func(child, parent string) bool { return strings.HasPrefix(child, parent+string(filepath.Separator)) }
	for _, m := range c.bindMounts() {
		if !isBelow(m.Source, dir) && !isBelow(dir, m.Source) {
			continue
		}
		if _, inside := c.relative(m.Source); !inside {
			continue
		}
		if info, err := c.tree.Stat(m.Source); err == nil && !info.IsDir() {
			continue
		}
		entries, _ := visible(c.tree, m.Source) // a missing directory is a volume, too
		if len(entries) == 0 || c.isWritten(m.Source) || c.isWrittenForOthers(m.Source) {
			return true
		}
	}
	return false
}

// bindMounts includes the services of other profiles, so that enabling one moves no data.
func (c *converter) bindMounts() iter.Seq2[*types.ServiceConfig, types.ServiceVolumeConfig] {
	return func(yield func(*types.ServiceConfig, types.ServiceVolumeConfig) bool) {
		for _, s := range c.project.AllServices() {
			for _, m := range s.Volumes {
				if m.Type == types.VolumeTypeBind && !yield(&s, m) {
					return
				}
			}
		}
	}
}
