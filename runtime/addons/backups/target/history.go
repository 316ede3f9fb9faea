package target

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

// parallelPurges hides the latency of a server.
const parallelPurges = 8

// version is a state of an object in a bucket with versioning.
type version struct {
	Object
	id, etag string
	deleted  bool // it is a delete marker
}

// listVersions returns the versions of the objects whose names have a prefix, newest first.
func (b *bucket) listVersions(ctx context.Context, prefix string) (map[string][]version, error) {
	all := map[string][]version{}
	options := minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: true, WithVersions: true}
	for o := range b.core.ListObjectsIter(ctx, b.name, options) {
		if o.Err != nil {
			return nil, b.explainFor("s3:ListBucketVersions, or on some servers s3:ListBucket", o.Err)
		}
		if !strings.HasPrefix(o.Key, options.Prefix) {
			continue
		}
		v := version{Object: b.objectOf(o), id: o.VersionID, etag: o.ETag, deleted: o.IsDeleteMarker}
		if o.IsLatest {
			all[v.Name] = slices.Insert(all[v.Name], 0, v)
		} else {
			all[v.Name] = append(all[v.Name], v)
		}
	}
	for _, versions := range all { // some servers list the delete markers apart
		slices.SortStableFunc(versions[1:], func(x, y version) int { return y.Modified.Compare(x.Modified) })
	}
	return all, ctx.Err()
}

// History is a listing of the versions in a folder. It is empty if the target keeps none.
type History struct {
	client   *client
	bucket   *bucket
	versions map[string][]version
}

// HistoryOf lists the versions below a folder, which ends with a slash.
func HistoryOf(ctx context.Context, t Target, folder string) (h History, err error) {
	if h.client, _ = t.(*client); h.client == nil {
		return h, nil
	}
	if h.bucket, _ = h.client.backend.(*bucket); h.bucket == nil {
		return h, nil
	}
	err = h.client.retry(ctx, "list the versions of "+folder, func() error {
		config, err := h.bucket.core.GetBucketVersioning(ctx, h.bucket.name)
		if minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented {
			return nil
		}
		if err != nil || config.Status == "" {
			return h.bucket.explainFor("s3:GetBucketVersioning", err)
		}
		h.versions, err = h.bucket.listVersions(ctx, folder)
		return err
	})
	return h, err
}

// stored returns the versions of an object that have content, oldest first.
func (h History) stored(name string) (all []version) {
	for _, v := range slices.Backward(h.versions[name]) {
		if !v.deleted {
			all = append(all, v)
		}
	}
	return all
}

// Created returns when an object was first stored. Storing it again does not change that.
func (h History) Created(o Object) time.Time {
	if all := h.stored(o.Name); len(all) > 0 {
		return all[0].Modified
	}
	return o.Modified
}

// Overwritten returns when an object first got other content, or the zero time.
func (h History) Overwritten(ctx context.Context, name string) (time.Time, error) {
	all := h.stored(name)
	for _, v := range all {
		if same, err := h.sameContent(ctx, all[0], v); !same {
			return v.Modified, err
		}
	}
	return time.Time{}, nil
}

// sameContent reads both versions if it has to: on a bucket that encrypts, a repeated upload gets another ETag.
func (h History) sameContent(ctx context.Context, a, b version) (same bool, err error) {
	if a.Size != b.Size || a.etag == b.etag {
		return a.Size == b.Size, nil
	}
	err = h.client.retry(ctx, "compare the versions of "+a.Name, func() error {
		first, err := h.bucket.getVersion(ctx, a.Name, a.id, 0, All)
		if err != nil {
			return err
		}
		second, err := h.bucket.getVersion(ctx, b.Name, b.id, 0, All)
		same = err == nil && bytes.Equal(first, second)
		return err
	})
	return same, err
}

// Has reports whether some version of an object has content.
func (h History) Has(name string) bool { return len(h.stored(name)) > 0 }

// Hidden returns the names of the objects that a delete marker hides, with the time since when: each deletion adds one.
func (h History) Hidden() map[string]time.Time {
	hidden := map[string]time.Time{}
	for name, versions := range h.versions {
		for _, v := range versions {
			if !v.deleted {
				break
			}
			hidden[name] = v.Modified
		}
	}
	return hidden
}

// Purge frees the space of hidden objects, and returns those that Object Lock still protects. They stay hidden.
func (h History) Purge(ctx context.Context, names []string) (locked []string, err error) {
	var mu sync.Mutex
	err = h.eachHidden(ctx, names, func(ctx context.Context, newestFirst []version) error {
		// The delete marker goes last, since the object would come back without it.
		for _, v := range slices.Backward(newestFirst) {
			err := h.removeVersion(ctx, v)
			if err == nil {
				continue
			}
			isLocked, err := h.bucket.checkLock(ctx, v, err)
			if isLocked {
				mu.Lock()
				defer mu.Unlock()
				locked = append(locked, v.Name)
			}
			return err
		}
		return nil
	})
	return locked, err
}

// Unhide brings hidden objects back. It removes only delete markers.
func (h History) Unhide(ctx context.Context, names []string) error {
	return h.eachHidden(ctx, names, func(ctx context.Context, newestFirst []version) error {
		for _, v := range slices.Backward(newestFirst) { // the order of versions of the same second is not known
			if !v.deleted {
				continue
			}
			if err := h.removeVersion(ctx, v); err != nil {
				return err
			}
		}
		return nil
	})
}

func (h History) eachHidden(ctx context.Context, names []string, do func(context.Context, []version) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelPurges)
	for _, name := range names {
		if versions := h.versions[name]; len(versions) > 0 && versions[0].deleted {
			group.Go(func() error { return do(ctx, versions) })
		}
	}
	return group.Wait()
}

func (h History) removeVersion(ctx context.Context, v version) error {
	return h.client.retry(ctx, "delete a version of "+v.Name, func() error {
		return h.bucket.removeVersion(ctx, v.Name, v.id)
	})
}

func (b *bucket) removeVersion(ctx context.Context, name, id string) error {
	err := b.core.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{VersionID: id})
	return b.explainFor("s3:DeleteObjectVersion", err)
}

// WithHidden returns the listed folder of a target for reading, with the hidden objects that a function selects.
func (h History) WithHidden(t Target, selects func(name string) bool) Target {
	if h.versions == nil {
		return t
	}
	shown := map[string]version{}
	for name, versions := range h.versions {
		if !versions[0].deleted {
			shown[name] = versions[0]
		} else if h.Has(name) && selects(name) {
			shown[name] = h.stored(name)[0]
		}
	}
	c := *h.client
	c.backend = chosenVersions{&pastBucket{bucket: h.bucket}, shown}
	return &c
}

// chosenVersions is the backend for one version of each object. It refuses changes, as a pastBucket does.
type chosenVersions struct {
	*pastBucket
	shown map[string]version
}

func (c chosenVersions) list(_ context.Context, folder, _ string) (page []Object, more []string, err error) {
	for name, v := range c.shown {
		if strings.HasPrefix(name, folder+"/") {
			page = append(page, v.Object)
		}
	}
	return page, nil, nil
}

func (c chosenVersions) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	v, exists := c.shown[name]
	if !exists {
		return nil, ErrNotFound
	}
	return c.bucket.getVersion(ctx, name, v.id, offset, length)
}
