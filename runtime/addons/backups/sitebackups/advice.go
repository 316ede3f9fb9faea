package sitebackups

import (
	"context"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
)

const checkVersionsEvery = 24 * time.Hour

// versionCheck is what a bucket has last said about deleted objects.
type versionCheck struct {
	result target.Versions
	at     time.Time
	// rights are those of the credentials, as of the request, that testedWith identifies.
	rights     target.Rights
	testedWith string
}

// advice returns what the user should know about the settings of a bucket, or "".
func (r *round) advice(ctx context.Context, has repository.Inventory) string {
	var all []string
	if has.Archived > 0 || slices.ContainsFunc(has.Kept, repository.Backup.Archived) {
		all = append(all, "older backups are in an archive storage class, and are not counted")
	}
	switch versions := r.checkVersions(ctx, has); {
	case r.writer.AppendOnly:
		if checked := !r.versions.at.IsZero(); checked && versions != target.VersionsKept {
			all = append(all, "the site's credentials may still destroy backups by overwriting them; "+
				"appendOnly needs a bucket with versioning, and no lifecycle rule that expires versions")
		}
		switch can := r.testRights(ctx, has); {
		case can.DeleteVersions:
			all = append(all, "the site's credentials can delete versions, and so destroy all backups that Object Lock "+
				"does not protect; appendOnly needs a key without that right")
		case can.Hide:
			all = append(all, "the site's credentials can hide backups by deleting them; "+
				"backup prune reports hidden backups, and brings them back with --unhide")
		}
	case versions == target.VersionsKept, versions == target.VersionsPartlyKept:
		all = append(all, "pruning frees no space, because the bucket keeps deleted objects as versions; "+
			"add a lifecycle rule that expires noncurrent versions")
	case versions == target.VersionsMaybeKept:
		all = append(all, "the bucket seems to keep versions, and its lifecycle rules cannot be read; "+
			"pruning frees space only if one expires noncurrent versions")
	}
	return strings.Join(all, "; ")
}

// checkVersions asks only for the series of the state, which each target has once.
func (r *round) checkVersions(ctx context.Context, has repository.Inventory) target.Versions {
	isDue := r.Series.Spec.Content == v1.BackupOfState && time.Since(r.versions.at) >= checkVersionsEvery
	if isDue && len(has.Kept) > 0 {
		newest := has.Kept[0]
		if result, err := target.VersionsOf(ctx, r.target, newest.ClusterPrefix(), newest.Object()); err == nil {
			r.versions.result, r.versions.at = result, time.Now()
		}
	}
	return r.versions.result
}

// testRights tests the credentials once, so that an idle site has no traffic for it.
func (r *round) testRights(ctx context.Context, has repository.Inventory) target.Rights {
	spec := &r.Series.Spec
	credentials := spec.SealedFrom + " " + spec.Request
	if spec.Content == v1.BackupOfState && len(has.Kept) > 0 && r.versions.testedWith != credentials {
		if can, err := target.RightsOf(ctx, r.target, has.Kept[0].Unused()...); err == nil {
			r.versions.rights, r.versions.testedWith = can, credentials
		}
	}
	return r.versions.rights
}
