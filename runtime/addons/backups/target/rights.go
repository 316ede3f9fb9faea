package target

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// explainFor is explain for a call that needs a right, which a refusal then names. Servers seldom do.
func (b *bucket) explainFor(right string, err error) error {
	explained := b.explain(err)
	if isAccessDenied(err) && errors.Is(explained, ErrDenied) {
		return fmt.Errorf("%w; the key needs %s", explained, right)
	}
	return explained
}

func isAccessDenied(err error) bool { return minio.ToErrorResponse(err).Code == "AccessDenied" }

// checkLock reports whether Object Lock is why the deletion of a version has failed. Otherwise it returns the failure.
// It has to ask, because some servers refuse such a deletion as they refuse a key without the right.
func (b *bucket) checkLock(ctx context.Context, v version, failure error) (isLocked bool, _ error) {
	said := strings.ToLower(failure.Error())
	if strings.Contains(said, "protected by object lock") || strings.Contains(said, "worm protected") { // Amazon, MinIO
		return true, nil
	}
	name := b.prefix + v.Name
	// The headers show a lock only to a key that may ask for it, and are just absent for others.
	info, err := b.core.StatObject(ctx, b.name, name, minio.StatObjectOptions{VersionID: v.id})
	if err == nil {
		until, _ := time.Parse(time.RFC3339, info.Metadata.Get("X-Amz-Object-Lock-Retain-Until-Date")) // zero if there is none
		if until.After(time.Now()) || info.Metadata.Get("X-Amz-Object-Lock-Legal-Hold") == "ON" {
			return true, nil
		}
	}
	var missing []string
	if _, _, err := b.core.GetObjectRetention(ctx, b.name, name, v.id); isAccessDenied(err) {
		missing = append(missing, "s3:GetObjectRetention")
	}
	_, err = b.core.GetObjectLegalHold(ctx, b.name, name, minio.GetObjectLegalHoldOptions{VersionID: v.id})
	if isAccessDenied(err) {
		missing = append(missing, "s3:GetObjectLegalHold")
	}
	if len(missing) == 0 || !errors.Is(failure, ErrDenied) {
		return false, failure
	}
	return false, fmt.Errorf("%w; if it has that, Object Lock may protect the version, and the key needs %s to find out",
		failure, strings.Join(missing, " and "))
}
