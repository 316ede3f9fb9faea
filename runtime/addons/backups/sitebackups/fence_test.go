package sitebackups

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/pki"
)

// fakeSuccession takes the notices of the cluster SHOP for genuine.
type fakeSuccession struct {
	own  *pki.SuccessionNotice
	told []int64
}

func (f *fakeSuccession) OwnNotice() *pki.SuccessionNotice { return f.own }

func (*fakeSuccession) IsGenuine(n pki.SuccessionNotice) bool { return n.Cluster == "SHOP" }

func (f *fakeSuccession) StandDown(_ context.Context, n pki.SuccessionNotice) {
	f.told = append(f.told, n.Epoch)
}

func TestFenceStopsEarlierEpochs(t *testing.T) {
	disk := t.TempDir()
	grants, err := Unlock(backups.Settings{Cluster: "SHOP", URL: "node://a" + disk, Passphrase: []byte("horse")})
	must(t, err)
	values, err := grants(v1.BackupOfVolume, "db")
	must(t, err)
	volume := meta.New[v1.Volume]("db")
	round := func(epoch int64, s *fakeSuccession, v *v1.Volume) error {
		n, series := newNode(t, "a"), meta.New[v1.BackupSeries]("db")
		series.Spec = v1.BackupSeriesSpec{Content: v1.BackupOfVolume, Volume: "db", Epoch: epoch, Keep: v1.BackupRetention{Last: 1}}
		n.HostPaths, n.OnBackup, n.Succession = []string{disk}, func(string, int64, error) {}, s
		n.Machine = func() (Machine, error) { return busyVolume{}, nil }
		n.Decrypt = func(host.Source) (map[string][]byte, error) { return values, nil }
		return n.RunRound(t.Context(), backupseries.Round{Series: series, Volume: v, BackUp: v != nil}).Failed
	}
	objects := func() []string {
		all, _ := filepath.Glob(disk + "/*/*/*/*/*")
		return all
	}
	old, successor := &fakeSuccession{}, &fakeSuccession{own: &pki.SuccessionNotice{Cluster: "SHOP", Epoch: 100}}
	must(t, round(50, &fakeSuccession{}, volume))                                                      // a rehearsal
	must(t, round(60, &fakeSuccession{own: &pki.SuccessionNotice{Cluster: "BAR", Epoch: 60}}, volume)) // not genuine
	must(t, round(100, successor, nil))                                                                // the volume is on a survivor
	must(t, round(0, old, volume))

	must(t, round(100, successor, volume))
	before := objects()
	if err := round(0, old, volume); !errors.Is(err, errFenced) || !slices.Equal(old.told, []int64{100}) {
		t.Errorf("behind the fence: %v, and the notices %v", err, old.told)
	}
	if after := objects(); len(after) == 0 || !slices.Equal(before, after) {
		t.Errorf("behind the fence, the objects %q became %q", before, after)
	}
	must(t, round(100, successor, volume))
	must(t, round(150, &fakeSuccession{}, volume))
}
