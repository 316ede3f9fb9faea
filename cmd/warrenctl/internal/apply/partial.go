package apply

import (
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
)

// completeSelection is the last step before a commit, which may be for a part of a project, such as some profiles. up may be nil.
func (x *change) completeSelection(ctx context.Context, up *resource.Up) error {
	uploads := x.uploadMounts()
	if up != nil && up.OneOff != nil {
		x.objects = up.OneOff.Withhold(x.read.Project, x.objects)
		x.options.Starts = slices.DeleteFunc(x.options.Starts, func(key meta.Key) bool { return key == up.OneOff.Service.Key() })
	}
	return x.followUploads(ctx, uploads)
}

// archiveOf returns the Secret with the directory of a mount, or "", and the field with its key.
func archiveOf(m *v1.Mount) (secret string, key *string) {
	if m.Extract == "." {
		return m.Secret, &m.Key
	}
	return m.Seed.Secret, &m.Seed.Key
}

// uploadMounts returns a mount of each uploaded directory, by the name of its Secret.
func (x *change) uploadMounts() map[string]*v1.Mount {
	mounts := map[string]*v1.Mount{}
	for _, t := range x.templates() {
		for m := range t.AllMounts() {
			if secret, _ := archiveOf(m); secret != "" {
				mounts[secret] = m
			}
		}
	}
	return mounts
}

// followUploads adds the deployed services that are left out, but mount a large directory that changes. Its Secret would
// restart them with keys that do not fit their image. Nothing else of them changes.
func (x *change) followUploads(ctx context.Context, uploads map[string]*v1.Mount) error {
	if len(uploads) == 0 || x.read.Project == nil {
		return nil
	}
	stored, _, err := x.s.Filter(client.Filter{Kinds: []string{v1.ServiceKind.Name}, Labels: v1.SetLabel + "=" + x.options.Set}).List(ctx)
	if err != nil {
		return err
	}
	for _, was := range stored {
		isPruned := x.options.Prune && !x.options.Keeps(was.Key())
		if isPruned || !was.Meta().Deleted.IsZero() || resource.Find[*v1.Service](x.objects, was.Key().Name) != nil {
			continue
		}
		svc := manifest.UserPart(was).(*v1.Service)
		for m := range svc.Spec.AllMounts() {
			if secret, key := archiveOf(m); uploads[secret] != nil && resource.Find[*v1.Secret](x.objects, secret) != nil {
				_, now := archiveOf(uploads[secret])
				*key, m.ArchiveImage = *now, uploads[secret].ArchiveImage
			}
		}
		if meta.SpecChanged(was, svc) {
			x.objects, x.followers = append(x.objects, svc), append(x.followers, svc.Key())
		}
	}
	return nil
}
