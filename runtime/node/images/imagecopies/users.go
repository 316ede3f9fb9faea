package imagecopies

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// users says who needs an image, by its full name or digest.
type users map[string]string

// of returns who needs any of some names and digests, or "".
func (u users) of(refs ...string) (who string) {
	for _, ref := range refs {
		who = cmp.Or(who, u[ref])
	}
	return who
}

// add notes images as manifests name them, or digests. The first user of each is kept.
func (u users) add(who string, refs ...string) {
	for _, ref := range refs {
		if ref == "" {
			continue
		}
		if !isDigest(ref) {
			ref = cmp.Or(v1.ImageDigest(ref), v1.FullImageName(ref))
		}
		u[ref] = cmp.Or(u[ref], who)
	}
}

// addObject notes the images that an object names, and what they have resolved to.
func (u users) addObject(who string, o meta.Object) {
	switch o := o.(type) {
	case *v1.Service:
		st := &o.Status
		u.add(who, slices.Concat(o.Spec.AllImages(), []string{st.Image.Digest}, st.Image.Containers, st.PreviousImages, st.PreviousContainerImages)...)
	case *v1.Job:
		if !o.Status.Finished() {
			u.add(who, append(o.Spec.AllImages(), o.Status.ImageDigest)...)
		}
	case *v1.CronJob:
		u.add(who, o.Spec.JobTemplate.AllImages()...)
	case *v1.Revision:
		u.add(who, slices.Concat(o.Spec.Template.AllImages(), []string{o.Status.Image.Digest}, o.Status.Image.Containers)...)
	case *v1.Task:
		if o.Spec.Job != "" && o.Status.Phase.Terminal() {
			return
		}
		u.add(who, slices.Concat(o.Spec.AllImages(), []string{o.Spec.ImageDigest, o.Status.ImageDigest}, o.Status.ContainerImages,
			v1.PinnedIn(o, v1.AnnotationContainerImages))...)
	case *v1.Upgrade:
		u.add(who, o.Spec.EffectiveImage())
	case *v1.ImageCopy:
		if o.Spec.Pinned {
			u.add("the pin of "+v1.ImageName(o.Spec.Name), o.Spec.Digest)
		}
	}
}

// userKinds are the kinds that can need an image. Services come before the jobs that they wait for.
var userKinds = []*meta.Kind{
	v1.ServiceKind, v1.JobKind, v1.CronJobKind, v1.RevisionKind, v1.TaskKind, v1.ImageCopyKind, v1.SetKind, v1.TrialKind,
	v1.UpgradeKind,
}

// users finds out who needs images now, or after a rollback. It fails if anything cannot be read: that may be what needs an image.
func (r *Repositories) users(ctx context.Context, s store.Store) (users, error) {
	u, awaited := users{}, map[string]bool{}
	for _, kind := range userKinds {
		all, _, err := store.ListOf[meta.Object](ctx, s, kind.Name)
		if err != nil {
			return nil, err
		}
		for _, o := range all {
			kept, err := r.keptBy(ctx, o)
			if err != nil {
				return nil, fmt.Errorf("cannot tell which images are needed: %w", err)
			}
			for _, x := range append(kept, o) {
				u.addObject(o.Key().String(), x)
			}
			switch o := o.(type) {
			case *v1.Service:
				for _, on := range o.Spec.DependsOn {
					awaited[on.Job] = true
				}
			case *v1.Job:
				if awaited[o.Metadata.Name] { // it runs again after a restore
					u.add(o.Key().String(), append(o.Spec.AllImages(), o.Status.ImageDigest)...)
				}
			}
		}
	}
	return u, nil
}

// Needed returns the digests and full names that are needed now, or after a rollback. A worker returns none, since the
// managers keep what no registry has.
func (r *Repositories) Needed(ctx context.Context) ([]string, error) {
	s := r.Records.Store()
	if s == nil {
		return nil, nil
	}
	u, err := r.users(ctx, s)
	return meta.SortedKeys(u), err
}

// keptBy returns the objects that a set or a trial may bring back.
func (r *Repositories) keptBy(ctx context.Context, o meta.Object) (kept []meta.Object, _ error) {
	switch o := o.(type) {
	case *v1.Set:
		if r.SetObjects != nil {
			return r.SetObjects(ctx, o)
		}
	case *v1.Trial:
		if o.Status.Phase != "" {
			return nil, nil
		}
		changes, err := o.Spec.Changes()
		for _, c := range changes {
			kept = append(kept, c.Was)
		}
		return kept, err
	}
	return nil, nil
}
