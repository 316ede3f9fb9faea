package imagecopies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/admission"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// Records are the ImageCopies in the store.
type Records struct {
	// Store returns the store of this manager, or nil on a worker, which records nothing.
	Store func() store.Store
	Node  func() string
	Log   logr.Logger
}

// checkMajority refuses a change of images that a manager could not record. The cluster would go on with what it has
// recorded: it would run the earlier image of a tag, or bring back one that was removed.
func (r *Records) checkMajority(ctx context.Context) error {
	s := r.Store()
	if s == nil {
		return nil
	}
	_, err := s.Get(store.WithMajority(ctx, true), meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if errors.Is(err, store.ErrUnavailable) {
		return fmt.Errorf("the managers have to record a change of images: %w", err)
	}
	return nil
}

// Imported records images that were imported or named here: all managers get them. The images are here even if that fails.
func (r *Records) Imported(ctx context.Context, images []host.Image) {
	r.each(ctx, images, func(c *v1.ImageCopy, i host.Image) {
		setImported(&c.Spec, i)
		delete(c.Metadata.Annotations, annotationPushed)
		delete(c.Metadata.Annotations, annotationPushedAt)
	})
}

// pushed records images as the newest version of a repository, even if they were pushed before. It reports whether that has succeeded.
func (r *Records) pushed(ctx context.Context, repository string, images []host.Image) bool {
	s := r.Store()
	if s == nil {
		return false
	}
	revision, err := s.Commit(ctx) // the present one
	if err != nil {
		r.Imported(ctx, images)
		return false
	}
	return r.each(ctx, images, func(c *v1.ImageCopy, i host.Image) {
		setImported(&c.Spec, i)
		c.Metadata.Annotate(annotationPushed, repository)
		c.Metadata.Annotate(annotationPushedAt, strconv.FormatInt(revision, 10))
	})
}

// aliased records second names of an image. They are a version only if the first name is, and no newer than that.
func (r *Records) aliased(ctx context.Context, first string, images []host.Image) {
	var annotations map[string]string
	if s := r.Store(); s != nil {
		if o, err := s.Get(ctx, v1.ImageCopyKey(first)); err == nil {
			annotations = o.Meta().Annotations
		}
	}
	r.each(ctx, images, func(c *v1.ImageCopy, i host.Image) {
		setImported(&c.Spec, i)
		c.Metadata.Annotations = maps.Clone(annotations)
	})
}

func setImported(s *v1.ImageCopySpec, i host.Image) {
	s.Digest, s.Imported, s.Pulled, s.Pinned = i.Digest, true, false, i.Pinned
}

// annotationPulledAt makes each pull a change of the record: a service that was pinned ignores the pulls before that.
const annotationPulledAt = "warren.io/pulled-at"

// Pulled records an image that somebody has fetched from its registry. One that was imported meanwhile keeps the name.
func (r *Records) Pulled(ctx context.Context, image host.Image) {
	r.each(ctx, []host.Image{image}, func(c *v1.ImageCopy, i host.Image) {
		if s := &c.Spec; !s.Imported {
			s.Digest, s.Pulled = i.Digest, true
			c.Metadata.Annotate(annotationPulledAt, time.Now().UTC().Format(time.RFC3339Nano))
		}
	})
}

// checkPull returns an error if an image was imported under a name: the node that pulls it may not have a copy, and would not know.
func (r *Records) checkPull(ctx context.Context, image string) error {
	s := r.Store()
	if s == nil {
		return nil
	}
	found, err := s.Get(ctx, v1.ImageCopyKey(v1.FullImageName(image)))
	switch {
	case errors.Is(err, store.ErrNotFound):
		return nil
	case err == nil && found.(*v1.ImageCopy).Spec.Imported:
		return fmt.Errorf("pull %s: %w", image, host.ErrImported)
	}
	return err
}

// Pinned records images that were pinned, or are no longer.
func (r *Records) Pinned(ctx context.Context, images []host.Image) {
	r.each(ctx, images, func(c *v1.ImageCopy, i host.Image) {
		s := &c.Spec
		if s.Pinned = i.Pinned; !s.Imported && !s.Pulled { // else the tag on that node may be stale
			s.Digest = i.Digest
		}
	})
}

func (r *Records) each(ctx context.Context, images []host.Image, change func(*v1.ImageCopy, host.Image)) (recorded bool) {
	s := r.Store()
	if s == nil {
		return false
	}
	recorded = true
	for _, i := range images {
		if err := r.change(ctx, s, i.Name, func(c *v1.ImageCopy) { change(c, i) }); err != nil {
			r.Log.Info("other managers get no copy of an image", "image", i.Name, "cause", err.Error())
			recorded = false
		}
	}
	return recorded
}

// change changes the record of an image, which ends when there is no reason for it.
func (r *Records) change(ctx context.Context, s store.Store, name string, change func(*v1.ImageCopy)) error {
	return store.RetryOnConflict(store.RetryForever, func() error {
		key := v1.ImageCopyKey(name)
		record, old := meta.New[v1.ImageCopy](key.Name), &v1.ImageCopy{}
		found, err := s.Get(ctx, key)
		switch {
		case err == nil:
			old = found.(*v1.ImageCopy)
			record = meta.CloneOf(old)
		case !errors.Is(err, store.ErrNotFound):
			return err
		default:
			record.Metadata.Created = time.Now().UTC()
		}
		record.Spec.Name = name
		change(record)
		op := store.UpdateOp(record) // Absent for a new one
		switch keep := record.Spec.Imported || record.Spec.Pulled || record.Spec.Pinned; {
		case record.Spec == old.Spec && maps.Equal(record.Metadata.Annotations, old.Metadata.Annotations), !keep && op.Guard == store.Absent:
			return nil
		case !keep:
			op = store.DeleteOp(record)
		default:
			record.Metadata.Generation++
			if err := admission.CheckReleases(ctx, s, r.Node(), record); err != nil {
				return err
			}
		}
		_, err = s.Commit(ctx, op)
		return err
	})
}

// Remove ends the records of an image, given by name or digest, before it is removed. If that fails, restore brings them back.
func (r *Records) Remove(ctx context.Context, image string) (restore func()) {
	gone := r.remove(ctx, recordsOf(image))
	return func() {
		for _, i := range gone {
			_ = r.change(context.WithoutCancel(ctx), r.Store(), i.Spec.Name, func(c *v1.ImageCopy) { c.Spec, c.Metadata.Annotations = i.Spec, i.Metadata.Annotations })
		}
	}
}

func recordsOf(image string) func(*v1.ImageCopy) bool {
	return func(i *v1.ImageCopy) bool {
		return i.Spec.Digest == image || !strings.HasPrefix(image, "sha256:") && v1.ImageName(i.Spec.Name) == v1.ImageName(image)
	}
}

func (r *Records) remove(ctx context.Context, which func(*v1.ImageCopy) bool) (gone []*v1.ImageCopy) {
	s := r.Store()
	if s == nil {
		return nil
	}
	all, _, err := store.ListRaw(ctx, s, v1.ImageCopyKind.Name)
	for _, raw := range all {
		o, wrong := v1.Kinds.Decode(raw.JSON)
		i, ok := o.(*v1.ImageCopy)
		if wrong != nil || !ok || !which(i) {
			continue
		}
		if _, err = s.Commit(ctx, store.Op{Verb: store.Delete, Key: i.Key(), Guard: store.Any}); err == nil {
			gone = append(gone, i)
		}
	}
	if err != nil {
		r.Log.Info("an image was removed, but managers may bring it back", "cause", err.Error())
	}
	return gone
}

// end deletes records, unless any of them has changed since it was read.
func end(ctx context.Context, s store.Store, records []*v1.ImageCopy) error {
	var ops []store.Op
	for _, c := range records {
		ops = append(ops, store.DeleteOp(c))
	}
	_, err := s.Commit(ctx, ops...)
	return err
}
