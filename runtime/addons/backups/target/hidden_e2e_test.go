//go:build e2e

package target_test

import (
	"bytes"
	"errors"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

const backupSize = 100_000

// shop is a site with an append-only series in a folder of its own. Its key can hide objects.
type shop struct {
	series
	server       backupservers.Server // as head office sees it
	site, office target.Target
	data         [][]byte // of its backups, newest first
}

func newShop(t *testing.T, b backupservers.Bucket, backups int) *shop {
	in := func(s backupservers.Server) backupservers.Server {
		s.URL = strings.Replace(s.URL, "?", "/"+path.Base(t.Name())+"?", 1)
		return s
	}
	s := &shop{series: newSeries(t), server: b.Office, site: openWith(t, in(b.Hider)), office: openWith(t, in(b.Office))}
	s.writer.AppendOnly = true
	must(t, s.key.For(repository.Volume, "db").Series().PutFence(t.Context(), s.site, 1, []byte("x"))) // pruning ignores it
	for range backups {
		s.add()
	}
	return s
}

// add makes a backup after the server's clock has ticked, so that all that was hidden so far is due.
func (s *shop) add() {
	<-time.After(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	s.data = append([][]byte{targettest.Noise(byte(len(s.data)), backupSize)}, s.data...)
	must(s.t, s.backUp(s.site, s.data[0]))
}

func (s *shop) prune(o repository.PruneOptions) (tally repository.Tally, err error) {
	r := repository.OpenWithKeys(s.office, s.key)
	all, err := r.ListWithHidden(s.t.Context())
	must(s.t, err)
	o.Now, o.Tally = time.Now(), &tally
	_, err = r.Prune(s.t.Context(), all.Backups, o)
	return tally, err
}

func (s *shop) mustPrune(o repository.PruneOptions) repository.Tally {
	s.t.Helper()
	tally, err := s.prune(o)
	must(s.t, err)
	return tally
}

// hide deletes the objects whose names have a part, with the site's key.
func (s *shop) hide(part string) (hidden []string) {
	must(s.t, s.site.List(s.t.Context(), "", func(o target.Object) error {
		if !strings.Contains(o.Name, part) {
			return nil
		}
		hidden = append(hidden, o.Name)
		return s.site.Delete(s.t.Context(), o.Name)
	}))
	return hidden
}

// removeNewest does what backup rm does, and returns the name of the manifest.
func (s *shop) removeNewest(with target.Target) string {
	r := repository.OpenWithKeys(with, s.key)
	all, err := r.List(s.t.Context(), repository.Series{})
	must(s.t, err)
	newest := slices.MaxFunc(all.Backups, func(a, b repository.Backup) int { return a.Time.Compare(b.Time) })
	must(s.t, r.Remove(s.t.Context(), newest))
	return newest.Object()
}

// restoresAll goes by time, because a backup that was made while others were hidden can have a lower sequence number.
func (s *shop) restoresAll() {
	r := repository.OpenWithKeys(s.site, s.key)
	all, err := r.List(s.t.Context(), repository.Series{})
	must(s.t, err)
	slices.SortFunc(all.Backups, func(a, b repository.Backup) int { return b.Time.Compare(a.Time) })
	var got [][]byte
	for _, b := range all.Backups {
		must(s.t, b.Problem)
		var data bytes.Buffer
		must(s.t, r.WriteFile(s.t.Context(), b, "table", &data))
		got = append(got, data.Bytes())
	}
	if !slices.EqualFunc(got, s.data, bytes.Equal) {
		s.t.Errorf("restored %d backups, want all %d with their data", len(got), len(s.data))
	}
}

// storesData checks how many backups' worth of versions the folder has.
func (s *shop) storesData(want int) {
	s.t.Helper()
	var size int
	versions, _ := versionsOn(s.t, s.server)
	for _, v := range versions {
		if strings.HasPrefix(v.Key, "shop/"+path.Base(s.t.Name())+"/") {
			size += int(v.Size)
		}
	}
	if size/backupSize != want {
		s.t.Errorf("the versions have %d bytes, want the data of %d backups", size, want)
	}
}

func TestHiddenBackups(t *testing.T) {
	bucket := backupservers.Versioned(t, t.TempDir())
	var onlyNewest repository.PruneOptions
	unhide, abandon := repository.PruneOptions{Hidden: repository.Unhide}, repository.PruneOptions{Hidden: repository.Abandon}
	for name, part := range map[string]string{"manifests": "/roots/", "packs": "/packs/", "all": "/"} {
		t.Run(name, func(t *testing.T) {
			s := newShop(t, bucket, 3)
			s.hide(part)
			_, err := s.prune(onlyNewest)
			fails(t, err, repository.ErrHidden, "versionAt=")
			s.add()
			_, err = s.prune(onlyNewest)
			fails(t, err, repository.ErrHidden, "versionAt=")
			if tally := s.mustPrune(unhide); tally.Unhidden != 3 {
				t.Errorf("%+v, want 3 backups brought back", tally)
			}
			s.add()
			s.restoresAll()
			s.mustPrune(onlyNewest)
			s.add()
			s.mustPrune(onlyNewest)
			s.storesData(2)
		})
	}
	t.Run("receipts", func(t *testing.T) {
		s := newShop(t, bucket, 2)
		for _, name := range s.hide("/roots/") {
			receipt := strings.TrimSuffix(strings.Replace(name, "/roots/", "/pruned/", 1), ".backup")
			must(t, s.site.Put(t.Context(), receipt, []byte("x")))
		}
		s.add()
		_, err := s.prune(repository.PruneOptions{Keep: repository.Coverage{Within: time.Hour}})
		fails(t, err, repository.ErrHidden, "")
		s.storesData(3)
	})
	t.Run("overwritten", func(t *testing.T) {
		s := newShop(t, bucket, 2)
		for _, name := range s.hide("/") {
			must(t, s.site.Put(t.Context(), name, []byte("x")))
		}
		s.hide("/")
		s.add()
		_, err := s.prune(abandon)
		fails(t, err, nil, "was overwritten")
		s.storesData(3)
	})
	t.Run("pruned", func(t *testing.T) {
		s := newShop(t, bucket, 3)
		s.mustPrune(onlyNewest)
		s.hide("/roots/")
		s.mustPrune(unhide)
		s.restores(s.site, s.data[0])
	})
	t.Run("twice", func(t *testing.T) {
		s := newShop(t, bucket, 1)
		name := s.hide("/roots/")[0]
		_, first := s.prune(onlyNewest)
		s.add()
		must(t, s.site.Delete(t.Context(), name))
		_, err := s.prune(onlyNewest)
		fails(t, err, repository.ErrHidden, first.Error()) // with the same versionAt
	})
	t.Run("removed", func(t *testing.T) {
		s := newShop(t, bucket, 3)
		all := repository.PruneOptions{Keep: repository.Coverage{Within: time.Hour}}
		s.removeNewest(s.office)
		s.mustPrune(all)
		s.storesData(3) // versionAt can still read it
		s.add()
		s.mustPrune(onlyNewest)
		s.add()
		s.mustPrune(onlyNewest)
		s.storesData(2)
	})
	t.Run("stranger", func(t *testing.T) {
		s := newShop(t, bucket, 2)
		s.removeNewest(s.site)
		_, err := s.prune(onlyNewest)
		fails(t, err, repository.ErrHidden, "")
	})
	t.Run("replayed", func(t *testing.T) {
		s := newShop(t, bucket, 1)
		name := s.removeNewest(s.office)
		history, err := target.HistoryOf(t.Context(), s.office, path.Dir(name)+"/")
		must(t, err)
		must(t, history.Unhide(t.Context(), []string{name}))
		s.hide(name)
		_, err = s.prune(onlyNewest)
		fails(t, err, repository.ErrHidden, "")
	})
	t.Run("abandoned", func(t *testing.T) {
		s := newShop(t, bucket, 2)
		s.hide("/roots/")
		if tally := s.mustPrune(abandon); tally.Abandoned != 2 {
			t.Errorf("%+v, want 2 backups given up", tally)
		}
		s.storesData(0)
	})
}

func TestRightsOfKeys(t *testing.T) {
	bucket, s := backupservers.Versioned(t, t.TempDir()), newSeries(t)
	data := targettest.Noise(1, backupSize)
	must(t, s.backUp(openWith(t, bucket.Site), data))
	for want, key := range map[target.Rights]backupservers.Server{
		{}: bucket.Site, {Hide: true}: bucket.Hider, {Hide: true, DeleteVersions: true}: bucket.Office,
	} {
		to := openWith(t, key)
		if got, err := target.RightsOf(t.Context(), to, s.restores(to, data)[0].Unused()...); got != want || err != nil {
			t.Errorf("rights = %+v, %v; want %+v", got, err, want)
		}
		s.restores(to, data)
	}
	rule := lifecycle.Rule{ID: "few", Status: minio.Enabled}
	rule.NoncurrentVersionExpiration = lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 1, NewerNoncurrentVersions: 3}
	must(t, s3Client(t, bucket.Office).SetBucketLifecycle(t.Context(), "backups", &lifecycle.Configuration{Rules: []lifecycle.Rule{rule}}))
	if got, err := target.VersionsOf(t.Context(), openWith(t, bucket.Site), "", "x"); got != target.VersionsPartlyKept {
		t.Errorf("with NewerNoncurrentVersions: got %v, %v; want some versions to expire", got, err)
	}
}

func TestPruningWithObjectLock(t *testing.T) {
	bucket, ctx := backupservers.Versioned(t, t.TempDir()), t.Context()
	office := s3Client(t, bucket.Office)
	mode, one, day := minio.Governance, uint(1), minio.Days
	must(t, office.SetObjectLockConfig(ctx, "backups", nil, nil, nil))
	s := newShop(t, bucket, 1)
	must(t, office.SetObjectLockConfig(ctx, "backups", &mode, &one, &day))
	s.add()
	s.add()
	s.mustPrune(repository.PruneOptions{})
	s.add()
	if tally := s.mustPrune(repository.PruneOptions{}); tally.Locked == 0 {
		t.Errorf("%+v, want locked objects", tally)
	}
	s.storesData(3) // the first had no lock
	s.restores(s.site, s.data[0])

	must(t, office.SetObjectLockConfig(ctx, "backups", nil, nil, nil))
	versions, _ := versionsOn(t, bucket.Office)
	until := time.Now().Add(5 * time.Second)
	for _, v := range versions {
		if !v.IsDeleteMarker {
			must(t, office.PutObjectRetention(ctx, "backups", v.Key,
				minio.PutObjectRetentionOptions{GovernanceBypass: true, Mode: &mode, RetainUntilDate: &until, VersionID: v.VersionID}))
		}
	}
	<-time.After(time.Until(until))
	s.add()
	s.mustPrune(repository.PruneOptions{})
	s.storesData(2)
}

// TestRightsOfHeadOffice prunes a bucket with Object Lock by the manual's policy, and without each of its rights.
func TestRightsOfHeadOffice(t *testing.T) {
	bucket := backupservers.Versioned(t, t.TempDir())
	mode, one, day := minio.Governance, uint(1), minio.Days
	must(t, s3Client(t, bucket.Office).SetObjectLockConfig(t.Context(), "backups", &mode, &one, &day))
	for without, key := range bucket.Pruners {
		t.Run("without-"+strings.TrimPrefix(without, "s3:"), func(t *testing.T) {
			b := bucket
			b.Office = key
			s := newShop(t, b, 2)
			var tally repository.Tally
			var err error
			for round := 0; round < 2 && err == nil; round++ {
				s.add()
				r := repository.OpenWithKeys(s.office, s.key)
				var all repository.Listing
				all, err = r.ListWithHidden(t.Context())
				for _, backup := range all.Backups {
					err = errors.Join(err, backup.Problem)
				}
				if err == nil {
					_, err = r.Prune(t.Context(), all.Backups, repository.PruneOptions{Now: time.Now(), Tally: &tally})
				}
			}
			switch {
			case err != nil && (without == "" || !strings.Contains(err.Error(), without)):
				t.Errorf("prune: %v; want it to succeed, or to name the missing right", err)
			case err == nil && tally.Locked == 0:
				t.Errorf("%+v, want locked objects", tally)
			}
		})
	}
}
