package loader

import (
	"context"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// Release 0.2.4 gave each service its own upload of a directory that they share below /etc. That is a volume now. A
// deployed project keeps its uploads: the volume would hide what tasks have written, and stop following the files.

// sharedMount is a mount of such a volume, with the read-only upload that release 0.2.3 had in its place.
type sharedMount struct {
	document manifest.Document
	service  *v1.Service
	mount    *v1.Mount
	upload   v1.Mount
}

// keepUploads turns the shared directories of deployed projects back into uploads.
func (r *Result) keepUploads(
	ctx context.Context, in store.Store, c clusterState, uncorrected *Result, submitted []meta.Object,
) (warnings []manifest.Problem, err error) {
	shared := r.sharedMounts(uncorrected.Objects())
	if len(shared) == 0 {
		return nil, nil
	}
	data, err := manifest.ListKinds(ctx, in, v1.TaskKind.Name, v1.VolumeKind.Name)
	if err != nil {
		return nil, err
	}
	for _, volume := range meta.SortedKeys(shared) {
		mounts := shared[volume]
		wasSubmitted := func(m sharedMount) bool { return m.isUploadIn(serviceIn(submitted, m.service.Key())) }
		if !slices.ContainsFunc(mounts, wasSubmitted) && !c.reliesOnUploads(volume, mounts, data) {
			continue
		}
		r.restoreUploads(volume, mounts, uncorrected)
		for _, m := range mounts {
			if m.mount.Writable {
				warnings = append(warnings, problem(m.document.File, m.document.Line,
					"other services do not see what %s writes to %s, which stays an upload so that no data is lost; "+
						`if it only reads, write :ro, or else see "Moving changes to a volume" in warrenctl help compose`,
					m.service.Metadata.Name, m.mount.Path))
			}
		}
	}
	return warnings, nil
}

// sharedMounts returns the mounts of the volumes that were uploads, by volume.
func (r *Result) sharedMounts(uncorrected []meta.Object) map[string][]sharedMount {
	all := map[string][]sharedMount{}
	for _, d := range r.Documents {
		earlier := serviceIn(uncorrected, d.Object.Key())
		if earlier == nil {
			continue
		}
		now := d.Object.(*v1.Service)
		for _, was := range earlier.Spec.Mounts {
			i := slices.IndexFunc(now.Spec.Mounts, func(m v1.Mount) bool { return m.Volume != "" && m.Path == was.Path })
			if _, isUpload := was.Source(); isUpload && i >= 0 {
				m := &now.Spec.Mounts[i]
				all[m.Volume] = append(all[m.Volume], sharedMount{d, now, m, was})
			}
		}
	}
	return all
}

// isUploadIn reports whether a service, which may be nil, has an upload at the path of the mount.
func (m sharedMount) isUploadIn(s *v1.Service) bool {
	return s != nil && slices.ContainsFunc(s.Spec.Mounts, func(has v1.Mount) bool {
		_, isUpload := has.Source()
		return isUpload && has.Path == m.upload.Path
	})
}

// reliesOnUploads reports whether the services of a shared directory cannot change to its volume. data are the Tasks
// and Volumes of the cluster.
func (c clusterState) reliesOnUploads(volume string, mounts []sharedMount, data []meta.Object) bool {
	uploaders, others, hasChanges := map[meta.Key]bool{}, 0, false
	for _, m := range mounts {
		switch stored := c.services[m.service.Key()]; {
		case mountsVolume(stored, volume):
			return false
		case m.isUploadIn(stored):
			uploaders[stored.Key()] = true
			hasChanges = hasChanges || stored.Spec.HasWritableSources() && c.hasChangedFiles(stored, data)
		default:
			others++
		}
	}
	switch {
	case c.oldNode != "", len(uploaders) > 1:
		return true
	case len(uploaders) == 1: // sharing begins when a second service joins one that has written nothing
		return hasChanges || others == 0
	}
	// The changes of a deleted project stay on its node. Only its homes and its other volumes tell of it.
	hasLeftData := func(m sharedMount) bool {
		isDeletedWriter := !m.mount.ReadOnly && c.services[m.service.Key()] == nil
		return isDeletedWriter && (c.hasChangedFiles(m.service, data) || c.hasAbandonedVolume(m.service, data))
	}
	isVolume := func(o meta.Object) bool { return o.Key() == meta.Key{Kind: v1.VolumeKind.Name, Name: volume} }
	return !slices.ContainsFunc(data, isVolume) && slices.ContainsFunc(mounts, hasLeftData)
}

func mountsVolume(s *v1.Service, volume string) bool {
	return s != nil && slices.ContainsFunc(s.Spec.Mounts, func(m v1.Mount) bool { return m.Volume == volume })
}

// hasChangedFiles reports whether a node may have changes that a service has made to its uploads.
func (c clusterState) hasChangedFiles(s *v1.Service, data []meta.Object) bool {
	isOwn := func(home string) bool { return strings.HasPrefix(home, s.Metadata.Name+"/") }
	isHome := func(n *v1.Node) bool { return slices.ContainsFunc(n.Status.Homes, isOwn) }
	return slices.ContainsFunc(c.nodes, isHome) || slices.ContainsFunc(data, func(o meta.Object) bool {
		t, ok := o.(*v1.Task)
		return ok && t.Spec.Service == s.Metadata.Name && t.Status.ChangedFiles
	})
}

// hasAbandonedVolume reports whether a volume of a service was applied earlier, and no service mounts it any more. A
// volume that was imported for a new project is in no set yet.
func (c clusterState) hasAbandonedVolume(s *v1.Service, data []meta.Object) bool {
	unused := meta.SortedKeys(s.Spec.Volumes())
	for _, other := range c.services {
		unused = slices.DeleteFunc(unused, func(name string) bool { return mountsVolume(other, name) })
	}
	return slices.ContainsFunc(data, func(o meta.Object) bool {
		v, ok := o.(*v1.Volume)
		return ok && v.Metadata.Labels[v1.SetLabel] != "" && slices.Contains(unused, v.Metadata.Name)
	})
}

// restoreUploads replaces a volume, its seed and its warnings with exactly the uploads of release 0.2.4.
func (r *Result) restoreUploads(volume string, mounts []sharedMount, uncorrected *Result) {
	unused := []meta.Key{{Kind: v1.VolumeKind.Name, Name: volume}, {Kind: v1.SecretKind.Name, Name: mounts[0].mount.Seed.Secret}}
	r.Documents = slices.DeleteFunc(r.Documents, func(d manifest.Document) bool { return slices.Contains(unused, d.Object.Key()) })
	r.Warnings = slices.DeleteFunc(r.Warnings, func(w manifest.Problem) bool {
		return strings.HasPrefix(w.Reason, "is the volume "+volume+" ")
	})
	source, _ := mounts[0].upload.Source()
	r.addMissing(uncorrected.Documents, map[meta.Key]bool{source: true})
	for _, m := range mounts {
		upload := m.upload
		upload.Writable = !m.mount.ReadOnly
		if upload.Writable && upload.Config != "" {
			upload.Mode = map[string]string{"": "0644", "0555": "0755"}[upload.Mode]
		}
		*m.mount = upload
	}
}
