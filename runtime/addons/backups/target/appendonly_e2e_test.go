//go:build e2e

package target_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

func s3Client(t *testing.T, s backupservers.Server) *minio.Client {
	id, secret := string(s.Credentials[target.KeyAccessKeyID]), string(s.Credentials[target.KeySecretAccessKey])
	c, err := minio.New(s.Address, &minio.Options{Creds: credentials.NewStaticV4(id, secret, "")})
	must(t, err)
	return c
}

func versionsOn(t *testing.T, s backupservers.Server) (all []minio.ObjectInfo, size int64) {
	options := minio.ListObjectsOptions{Recursive: true, WithVersions: true}
	for o := range s3Client(t, s).ListObjectsIter(t.Context(), "backups", options) {
		must(t, o.Err)
		all, size = append(all, o), size+o.Size
	}
	return all, size
}

// beforeManifest calls a function when a backup has sent its packs.
type beforeManifest struct {
	target.Target
	do func()
}

func (b beforeManifest) Put(ctx context.Context, name string, data []byte) error {
	if strings.HasSuffix(name, ".backup") {
		b.do()
	}
	return b.Target.Put(ctx, name, data)
}

// TestAppendOnlyPolicy uses the policy from the manual.
func TestAppendOnlyPolicy(t *testing.T) {
	const size = 100_000
	bucket, s, ctx := backupservers.Versioned(t, t.TempDir()), newSeries(t), t.Context()
	site, office := openWith(t, bucket.Site), openWith(t, bucket.Office)
	s.writer.AppendOnly = true
	prune := func() error {
		r := repository.OpenWithKeys(office, s.key)
		all, err := r.ListWithHidden(ctx)
		must(t, err)
		_, err = r.Prune(ctx, all.Backups, repository.PruneOptions{Now: time.Now()})
		return err
	}
	second, third, fourth := targettest.Noise(2, size), targettest.Noise(3, size), targettest.Noise(4, size)
	must(t, s.backUp(site, targettest.Noise(1, 10*size)))
	must(t, s.backUp(site, second))
	must(t, s.backUp(beforeManifest{site, func() { must(t, prune()) }}, third))
	s.restores(site, third, second)
	must(t, prune())
	must(t, s.backUp(site, fourth))
	newest := s.restores(site, fourth, third)[0].Object()
	versions, stored := versionsOn(t, bucket.Office)
	if stored > 4*size {
		t.Errorf("the versions have %d bytes, want those of the first backup freed", stored)
	}
	if got, err := target.VersionsOf(ctx, site, "", newest); got != target.VersionsKept {
		t.Errorf("the site sees versions as %v, %v; want them kept", got, err)
	}
	cannotDelete(t, s3Client(t, bucket.Site), versions)

	before := time.Now().Truncate(time.Second).Add(time.Second) // the server's times may have whole seconds
	<-time.After(time.Until(before.Add(time.Second)))
	must(t, site.List(ctx, "", func(o target.Object) error {
		if o.Name == newest { // so that there is something to prune by
			return nil
		}
		return site.Put(ctx, o.Name, make([]byte, o.Size))
	}))
	fails(t, prune(), nil, "was overwritten")
	past := bucket.Office
	past.URL += "&versionAt=" + before.Format(time.RFC3339)
	s.restores(openWith(t, past), fourth, third)
	fails(t, openWith(t, past).Delete(ctx, newest), target.ErrPast, "only be read")

	bucket.Revoke(t, bucket.Site)
	fails(t, s.backUp(site, second), target.ErrDenied, "check the credentials")
	versions, _ = versionsOn(t, bucket.Office)
	for _, v := range versions {
		if v.LastModified.After(before) {
			must(t, s3Client(t, bucket.Office).RemoveObject(ctx, "backups", v.Key, minio.RemoveObjectOptions{VersionID: v.VersionID}))
		}
	}
	must(t, prune())
	s.restores(openWith(t, bucket.NextSite), fourth)
}

func cannotDelete(t *testing.T, c *minio.Client, versions []minio.ObjectInfo) {
	refused := func(what string, err error) {
		if minio.ToErrorResponse(err).Code != "AccessDenied" {
			t.Errorf("%s: %v, want a refusal", what, err)
		}
	}
	refused("suspend versioning", c.SuspendVersioning(t.Context(), "backups"))
	for _, v := range versions {
		if strings.HasSuffix(v.Key, ".upload") {
			continue
		}
		for _, id := range []string{"", v.VersionID} {
			refused("delete "+v.Key+" "+id, c.RemoveObject(t.Context(), "backups", v.Key, minio.RemoveObjectOptions{VersionID: id}))
		}
	}
}
