package sitebackups

import (
	"context"
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// busyVolume has other data at each capture.
type busyVolume struct{ Machine }

func (busyVolume) CaptureVolume(ctx context.Context, _ string, o blocks.Options) (blocks.Result, error) {
	return repository.Streams(repository.Stream{Name: "rows", Write: func(w io.Writer) error {
		_, err := io.WriteString(w, rand.Text())
		return err
	}})(ctx, o)
}

func TestWhatPruningSpares(t *testing.T) {
	n, disk := newNode(t, "a"), t.TempDir()
	series, volume := meta.New[v1.BackupSeries]("db"), meta.New[v1.Volume]("db")
	series.Spec = v1.BackupSeriesSpec{Content: v1.BackupOfVolume, Volume: "db", VolumeUID: 7, Keep: v1.BackupRetention{Last: 1}}
	volume.Metadata.UID, volume.Status.Path = 7, t.TempDir()
	var values v1.Values
	n.HostPaths, n.OnBackup = []string{disk}, func(string, int64, error) {}
	n.Machine = func() (Machine, error) { return busyVolume{}, nil }
	n.Decrypt = func(host.Source) (map[string][]byte, error) { return values, nil }
	pointTo := func(dir string) {
		series.Spec.URL = "node://a" + filepath.Join(disk, dir)
		grants, err := Unlock(backups.Settings{Cluster: "SHOP", URL: series.Spec.URL, Passphrase: []byte("horse")})
		must(t, err)
		values, err = grants(v1.BackupOfVolume, "db")
		must(t, err)
	}
	backUpTwice := func(when string, want int) {
		t.Helper()
		var o backupseries.Outcome
		for range 2 {
			o = n.RunRound(t.Context(), backupseries.Round{Series: series, Volume: volume, BackUp: true})
			must(t, o.Failed)
		}
		if o.Found.Backups != want || o.Found.Foreign != 0 || !o.Found.SameDisk {
			t.Errorf("%s: found %+v, want %d own backups on the volume's disk", when, o.Found, want)
		}
	}
	pointTo("old")
	backUpTwice("at first", 1)

	must(t, os.Rename(filepath.Join(disk, "old"), filepath.Join(disk, "new")))
	pointTo("new")
	backUpTwice("at another URL", 1)

	restoring, _, err := n.OpenGrant(values[grantValue])
	must(t, err)
	backUpTwice("during a restore", 3)
	must(t, restoring.Close())
	backUpTwice("just after it", 5)
	g, err := parseGrant(values[grantValue])
	must(t, err)
	n.readersOf(g).closed = time.Now().Add(-restoreGrace)
	backUpTwice("later", 1)

	mark := filepath.Join(n.DataDir, "volumes/db-7/volume.json")
	must(t, os.MkdirAll(filepath.Dir(mark), 0o700))
	must(t, os.WriteFile(mark, []byte(`{"step": 9}`), 0o600))
	backUpTwice("after a reset", 2)
	must(t, os.Remove(mark))
	backUpTwice("after a move", 2)

	since := time.Now().Truncate(time.Second).Add(time.Second)
	<-time.After(time.Until(since))
	damage := filepath.Join(n.DataDir, "volumes/.damage-db-7")
	must(t, os.WriteFile(damage, []byte(`{"sign": "rust", "since": "`+since.Format(time.RFC3339)+`"}`), 0o600))
	backUpTwice("after damage", 3)
	must(t, os.Remove(damage))
	backUpTwice("once that is settled", 2)
}
