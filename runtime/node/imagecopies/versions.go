package imagecopies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// annotationPushed on an ImageCopy has the repository to which the image was pushed. Only such images count as versions, so none that was
// imported, or pushed to an earlier release, is ever deleted as an old one. A field would be refused beside a manager of 0.2.
// annotationPushedAt has the time, so that each push changes the record.
const annotationPushed, annotationPushedAt = "images.warren.io/pushed", "images.warren.io/pushed-at"

// ReasonVersionsRemoved is the reason of the event that old versions of images were deleted.
const ReasonVersionsRemoved = "ImageVersionsRemoved"

// version is an image of a repository with all names that pushes have given it.
type version struct {
	repository string
	records    []*v1.ImageCopy
	newer      int // the number of versions that were pushed later
}

// versionsOf returns all versions, the oldest first. Revisions of the store say which that is, so no clocks are compared.
func versionsOf(records []*v1.ImageCopy) (all []*version) {
	records = slices.SortedFunc(slices.Values(records), func(a, b *v1.ImageCopy) int { return cmp.Compare(b.Metadata.Revision, a.Metadata.Revision) })
	found, counts := map[[2]string]*version{}, map[string]int{}
	for _, c := range records {
		repository := c.Metadata.Annotations[annotationPushed]
		if repository == "" {
			continue
		}
		key := [2]string{repository, c.Spec.Digest}
		if found[key] == nil {
			found[key] = &version{repository: repository, newer: counts[repository]}
			all = append(all, found[key])
			counts[repository]++
		}
		found[key].records = append(found[key].records, c)
	}
	slices.Reverse(all)
	return all
}

// prune deletes, oldest first, the versions that nobody needs and for which due returns true. due is also given the number of versions to keep;
// if that is 0, nothing is deleted. A failure only delays this until the next push. The caller holds the lock.
func (r *Repositories) prune(ctx context.Context, why string, due func(v *version, keep int) bool) {
	removed, err := r.removeVersions(ctx, due)
	if len(removed) > 0 {
		r.Records.Log.Info("removed old versions of images", "images", removed, "cause", why)
		if more := len(removed) - 5; more > 0 {
			removed = append(removed[:5], fmt.Sprintf("%d more", more))
		}
		r.OnEvent(host.Event{Reason: ReasonVersionsRemoved, Message: fmt.Sprintf("removed %s: %s", strings.Join(removed, ", "), why)})
	}
	if err != nil {
		r.Records.Log.Error(err, "cannot remove old versions of images")
	}
}

func (r *Repositories) removeVersions(ctx context.Context, due func(v *version, keep int) bool) (removed []string, _ error) {
	s := r.Records.Store()
	if s == nil {
		return nil, nil
	}
	cluster, err := s.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil {
		return nil, err
	}
	keep := cluster.(*v1.Cluster).Spec.KeptImageVersions()
	records, err := list[*v1.ImageCopy](ctx, s, v1.ImageCopyKind)
	old := slices.DeleteFunc(versionsOf(records), func(v *version) bool { return v.newer == 0 || !due(v, keep) })
	if err != nil || keep == 0 || len(old) == 0 {
		return nil, err
	}
	managers, err := r.managers(ctx, s) // one that does not answer keeps its copies until it needs the space
	if err != nil {
		return nil, err
	}
	needed, err := r.users(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, v := range old {
		doomed := recordedImages(v.records)
		if !due(v, keep) || slices.ContainsFunc(doomed, func(i host.Image) bool { return needed.of(i.Name, i.Digest) != "" }) {
			continue
		}
		if err := r.remove(ctx, s, doomed, v.records, managers); err != nil {
			return removed, err
		}
		for _, i := range doomed {
			if repositoryOf(i.Name) == v.repository {
				removed = append(removed, v1.ImageName(i.Name))
			}
		}
	}
	return removed, nil
}

// Registry returns the registry of this manager, with pushes that are recorded and that displace old versions.
func (r *Repositories) Registry(local host.ImageRegistry) host.ImageRegistry { return pushes{local, r} }

type pushes struct {
	host.ImageRegistry
	all *Repositories
}

// PutManifest implements host.ImageRegistry.
func (p pushes) PutManifest(ctx context.Context, m host.PushedManifest) ([]host.Image, error) {
	if m.Tag == "" {
		return p.ImageRegistry.PutManifest(ctx, m)
	}
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	images, err := p.ImageRegistry.PutManifest(ctx, m)
	if err != nil {
		return nil, err
	}
	repository := repositoryOf(cmp.Or(m.AliasOf, m.Repository))
	if p.all.Records.pushed(ctx, repository, images) {
		p.all.prune(ctx, "there are more versions than keepImageVersions of the cluster", func(v *version, keep int) bool {
			return v.repository == repository && v.newer >= keep
		})
	}
	return images, nil
}

// OpenUpload implements host.ImageRegistry.
func (p pushes) OpenUpload(ctx context.Context, repository, id string) (host.Upload, error) {
	u, err := p.ImageRegistry.OpenUpload(ctx, repository, id)
	if err != nil {
		return nil, err
	}
	return &upload{Upload: u, ctx: ctx, all: p.all}, nil
}

// upload makes room before the disk is full: afterwards, not even a deletion could be written.
type upload struct {
	host.Upload
	ctx       context.Context //nolint:containedctx // of the request
	all       *Repositories
	exhausted bool // no more can be deleted
}

// Write implements io.Writer.
func (u *upload) Write(b []byte) (int, error) {
	lacksRoom := func() bool { return u.all.Spare() < int64(len(b)) }
	if !u.exhausted && lacksRoom() {
		u.all.mu.Lock()
		u.all.prune(u.ctx, "a push needs the space", func(*version, int) bool { return lacksRoom() })
		u.all.mu.Unlock()
		u.exhausted = lacksRoom()
	}
	n, err := u.Upload.Write(b)
	if errors.Is(err, syscall.ENOSPC) {
		err = fmt.Errorf("the disk of this manager is full; delete images, and see OLD VERSIONS in warrenctl help images: %w", err)
	}
	return n, err
}
