package target

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

// Versions says what becomes of deleted objects.
type Versions int

// The values of Versions.
const (
	VersionsFreed      Versions = iota // at once, or by a lifecycle rule
	VersionsKept                       // for ever
	VersionsMaybeKept                  // there are versions, and the server does not show its rules
	VersionsPartlyKept                 // a rule expires some, such as all but the newest of each object
)

// VersionsOf asks a target of Open whether deleting below a folder frees space. The sample is a recent object.
// It makes one attempt, and fails only if a later one may succeed.
func VersionsOf(ctx context.Context, t Target, folder, sample string) (Versions, error) {
	if c, ok := t.(*client); ok {
		if b, ok := c.backend.(*bucket); ok {
			return b.versions(ctx, folder, sample)
		}
	}
	return VersionsFreed, nil
}

func (b *bucket) versions(ctx context.Context, folder, sample string) (Versions, error) {
	if versioned, err := b.isVersioned(ctx, sample); !versioned {
		return VersionsFreed, b.ifTransient(err)
	}
	config, err := b.core.GetBucketLifecycle(ctx, b.name)
	switch {
	case minio.ToErrorResponse(err).Code == "NoSuchLifecycleConfiguration":
	case err != nil:
		return VersionsMaybeKept, b.ifTransient(err)
	case slices.ContainsFunc(config.Rules, func(r lifecycle.Rule) bool { return expiresVersions(r, b.prefix+folder) }):
		return VersionsFreed, nil
	case slices.ContainsFunc(config.Rules, func(r lifecycle.Rule) bool { return expiresSomeVersions(r, b.prefix+folder) }):
		return VersionsPartlyKept, nil
	}
	return VersionsKept, nil
}

func (b *bucket) isVersioned(ctx context.Context, sample string) (bool, error) {
	config, err := b.core.GetBucketVersioning(ctx, b.name)
	if !errors.Is(b.explain(err), ErrDenied) {
		return config.Enabled(), err
	}
	// Credentials for backups often have rights only to objects.
	info, err := b.core.StatObject(ctx, b.name, b.prefix+sample, minio.StatObjectOptions{})
	return info.VersionID != "" && info.VersionID != "null", err
}

// ifTransient drops the errors of servers that refuse a request, or do not implement it.
func (b *bucket) ifTransient(err error) error {
	if err = b.explain(err); errors.As(err, new(transientError)) {
		return err
	}
	return nil
}

// expiresVersions reports whether a rule removes the deleted objects with a prefix. They have no tags, and only one
// version, so a rule that keeps some versions of each object removes nothing.
func expiresVersions(r lifecycle.Rule, prefix string) bool {
	expiry := r.NoncurrentVersionExpiration
	coversAll := strings.HasPrefix(prefix, prefixOf(r)) && expiry.NewerNoncurrentVersions == 0
	return coversAll && expiresSomeVersions(r, prefix)
}

// expiresSomeVersions reports whether a rule can remove the original of any object with a prefix. If it keeps some
// versions, a thief only has to add that many.
func expiresSomeVersions(r lifecycle.Rule, prefix string) bool {
	filter, expiry := r.RuleFilter, r.NoncurrentVersionExpiration
	needsTags := !filter.Tag.IsEmpty() || len(filter.And.Tags) > 0
	overlaps := strings.HasPrefix(prefix, prefixOf(r)) || strings.HasPrefix(prefixOf(r), prefix)
	expires := expiry.NoncurrentDays > 0 || expiry.NewerNoncurrentVersions > 0
	return r.Status == minio.Enabled && !needsTags && overlaps && expires
}

func prefixOf(r lifecycle.Rule) string {
	return cmp.Or(r.Prefix, r.RuleFilter.Prefix, r.RuleFilter.And.Prefix)
}

// Rights are what credentials can do to the objects in a bucket, beyond adding some.
type Rights struct{ Hide, DeleteVersions bool }

// RightsOf tests the credentials of a target of Open by deleting names that no object has. If they may hide objects but
// not delete versions, a delete marker stays. It makes one attempt, and fails only if a later one may succeed.
func RightsOf(ctx context.Context, t Target, unused ...string) (can Rights, err error) {
	c, ok := t.(*client)
	if !ok {
		return can, nil
	}
	b, ok := c.backend.(*bucket)
	if !ok {
		return can, nil
	}
	isAllowed := func(answer error) bool {
		if errors.As(answer, new(transientError)) {
			err = answer
		}
		return answer == nil || errors.Is(answer, ErrNotFound)
	}
	for _, name := range unused {
		id := "null" // of an object from before versioning; not every server accepts it
		if isAllowed(b.remove(ctx, name)) {
			can.Hide = true
			marker, _ := b.core.StatObject(ctx, b.name, b.prefix+name, minio.StatObjectOptions{}) // fails, with the ID
			id = cmp.Or(marker.VersionID, id)
		}
		if isAllowed(b.removeVersion(ctx, name, id)) {
			can.DeleteVersions = true
		}
	}
	return can, err
}
