package imagecopies

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/imagechoice"
	"warren.io/warren/runtime/store"
)

// annotationPushed on an ImageCopy has the repository to which the image was pushed. Only such images count as versions, so none that was
// imported is ever deleted as an old one.
// annotationPushedAt has the revision of the store at the last push: a pin changes that of the record, too.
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
	pushedAt := func(c *v1.ImageCopy) int64 {
		revision, _ := strconv.ParseInt(c.Metadata.Annotations[annotationPushedAt], 10, 64)
		return revision
	}
	records = slices.SortedFunc(slices.Values(records), func(a, b *v1.ImageCopy) int { return cmp.Compare(pushedAt(b), pushedAt(a)) })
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

// sweep is one occasion to delete old versions.
type sweep struct {
	*Repositories
	store    store.Store
	managers []listing  // one that does not answer keeps its copies
	old      []*version // that nobody needs, the oldest first
	removed  []string
}

// prune deletes the versions of a repository beyond keepImageVersions that nobody needs, and that a later one has
// replaced. A failure only delays this until the next push. The caller holds the lock.
func (r *Repositories) prune(ctx context.Context, repository string) {
	const why = "there are more versions than keepImageVersions of the cluster"
	w := &sweep{Repositories: r, store: r.Records.Store()}
	err := w.find(ctx, repository)
	if err == nil {
		err = w.removeAll(ctx)
	}
	removed := w.removed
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

func (w *sweep) find(ctx context.Context, repository string) error {
	if w.store == nil {
		return nil
	}
	cluster, err := w.store.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil {
		return err
	}
	keep := cluster.(*v1.Cluster).Spec.KeptImageVersions()
	records, _, err := store.ListOf[*v1.ImageCopy](ctx, w.store, v1.ImageCopyKind.Name)
	all := slices.DeleteFunc(versionsOf(records), func(v *version) bool { return v.repository != repository })
	if err != nil || keep == 0 || len(all) <= keep {
		return err
	}
	if w.managers, err = w.Repositories.managers(ctx, w.store); err != nil {
		return err
	}
	needed, err := w.users(ctx, w.store)
	if err != nil {
		return err
	}
	objects, err := manifest.ListKinds(ctx, w.store, imagechoice.KindsWithImports()...)
	if err != nil {
		return err
	}
	isNeeded := func(v *version) bool {
		return slices.ContainsFunc(v.records, func(c *v1.ImageCopy) bool { return needed.of(c.Spec.Name, c.Spec.Digest) != "" })
	}
	// What is newer than all that is in use may yet be deployed, or be that of a project which is down.
	replaced := len(all)
	for replaced > 0 && !isNeeded(all[replaced-1]) {
		replaced--
	}
	w.old = slices.DeleteFunc(all[:replaced], func(v *version) bool {
		user, _ := imagechoice.Orphan(objects, isAmong(recordedImages(v.records)))
		return v.newer < keep || user != nil || isNeeded(v)
	})
	return nil
}

func (w *sweep) removeVersion(ctx context.Context, v *version) error {
	doomed := recordedImages(v.records)
	if err := w.remove(ctx, w.store, doomed, v.records, w.managers); err != nil {
		return err
	}
	for _, i := range doomed {
		if repositoryOf(i.Name) == v.repository {
			w.removed = append(w.removed, v1.ImageName(i.Name))
		}
	}
	return nil
}

func (w *sweep) removeAll(ctx context.Context) error {
	for _, v := range w.old {
		if err := w.removeVersion(ctx, v); err != nil {
			return err
		}
	}
	return nil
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
	isPush := m.AliasOf == ""
	if isPush {
		if err := p.all.Records.checkMajority(ctx); err != nil {
			return nil, err
		}
	}
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	images, err := p.ImageRegistry.PutManifest(ctx, m)
	if err != nil {
		return nil, err
	}
	if !isPush { // the client may only be pulling
		p.all.Records.aliased(ctx, v1.FullImageName(m.AliasOf+":"+m.Tag), images)
		return images, nil
	}
	repository := repositoryOf(m.Repository)
	if p.all.Records.pushed(ctx, repository, images) {
		p.all.prune(ctx, repository)
	}
	return images, nil
}
