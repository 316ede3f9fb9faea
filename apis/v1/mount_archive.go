package v1

import (
	"io/fs"
	"slices"

	"warren.io/warren/apis/meta"
)

// VolumeSeed refers to the initial content of a volume: an archive in a Secret, in the same format as for extract.
type VolumeSeed struct {
	// Secret is the name of a Secret that holds the archive.
	Secret string `json:"secret,omitempty"`
	// Key is the key under which the archive is stored.
	Key string `json:"key,omitempty" project:"confined"`
	// Follow replaces the tasks when the archive changes, and merges the changes into the volume before they start. What tasks have written
	// stays. If both have changed a file, the new tasks are rejected. Since 0.2.7.
	Follow bool `json:"follow,omitempty" project:"confined"`
}

// Limits of what an archive in a Secret or Config contains. A node keeps a mounted one in memory.
const (
	MaxArchiveBytes   = 32 << 20
	MaxArchiveEntries = 10000
)

// ArchiveTaskUser is the user name of those entries of an archive that belong to the user of the task, whoever that is.
const ArchiveTaskUser = "warren-task"

// AnnotationAnonymousVolumes on a Service lists volumes, separated by spaces, that are those of its first replica only. The other
// replicas get their own, and all are created on demand. One that exists with ManyWriters stays shared, since
// every replica has its data there. It is no field, so that it replaces no task.
const AnnotationAnonymousVolumes = "compose.warren.io/anonymous-volumes"

// checkArchives checks the fields that say what a mount contains at first.
func (m *Mount) checkArchives(p *meta.Problems, at string) {
	switch {
	case m.Extract == "":
	case m.Key == "":
		p.Add(at+".key", "is required with extract: the key of the archive in a secret or config")
	case !fs.ValidPath(m.Extract):
		p.Add(at+".extract", "%q is not a path in an archive; write it like conf/app.ini, or . for all of it", m.Extract)
	case m.Template || m.Mode != "" || m.UID != nil || m.GID != nil:
		p.Add(at+".extract", "takes the files as they are in the archive; leave out template, mode, uid and gid")
	}
	switch {
	case m.ArchiveImage == "":
	case !m.Seed.Follow && (m.Extract != "." || m.Secret == "" || m.Writable || m.Optional || m.Follows()):
		p.Add(at+".archiveImage", "is for a seed with follow, or a read-only secret with extract: .; leave it out")
	case ImageDigest(m.ArchiveImage) == "":
		p.Add(at+".archiveImage", "has no digest; write it like shop-dir-app:files@sha256:...")
	default:
		checkImageReference(p, at+".archiveImage", m.ArchiveImage)
	}
	if m.NoCopy && m.Volume == "" {
		p.Add(at+".noCopy", "only has an effect with volume; leave it out")
	}
	switch {
	case m.Seed == VolumeSeed{}:
	case m.Volume == "":
		p.Add(at+".seed", "only has an effect with volume; leave it out")
	case m.NoCopy:
		p.Add(at+".noCopy", "has no effect with seed; leave it out")
	case meta.CheckName(m.Seed.Secret) != "" || m.Seed.Key == "":
		p.Add(at+".seed", "is not complete; write {secret: NAME, key: KEY}, a key of a Secret")
	}
}

// ArchiveImages returns the images that the mounts of all containers need.
func (t *TaskTemplate) ArchiveImages() (images []string) {
	for m := range t.AllMounts() {
		if m.ArchiveImage != "" && !slices.Contains(images, m.ArchiveImage) {
			images = append(images, m.ArchiveImage)
		}
	}
	return images
}
