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
	VersionsFreed     Versions = iota // at once, or by a lifecycle rule
	VersionsKept                      // for ever
	VersionsMaybeKept                 // there are versions, and the server does not show its rules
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
	filter, expiry := r.RuleFilter, r.NoncurrentVersionExpiration
	needsTags := !filter.Tag.IsEmpty() || len(filter.And.Tags) > 0
	applies := !needsTags && strings.HasPrefix(prefix, cmp.Or(r.Prefix, filter.Prefix, filter.And.Prefix))
	return r.Status == minio.Enabled && applies && expiry.NoncurrentDays > 0 && expiry.NewerNoncurrentVersions == 0
}
