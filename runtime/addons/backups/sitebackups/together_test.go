package sitebackups

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// busyVolumes have other data at each capture, which ends with a call of captured.
type busyVolumes struct {
	Machine
	captured func()
}

func (b busyVolumes) CaptureVolumes(ctx context.Context, ids []string, o []blocks.Options) (all []blocks.Result, err error) {
	for i, id := range ids {
		one, failed := busyVolume{}.CaptureVolume(ctx, id, o[i])
		all, err = append(all, one), errors.Join(err, failed)
	}
	b.captured()
	return all, err
}

func TestHalfSetsPushOutNoWholeOne(t *testing.T) {
	n, disk := newNode(t, "a"), t.TempDir()
	url, machine := "node://a"+disk, busyVolumes{captured: func() {}}
	grants, err := Unlock(backups.Settings{Cluster: "SHOP", URL: url, Passphrase: []byte("horse")})
	must(t, err)
	n.HostPaths, n.OnBackup = []string{disk}, func(string, int64, error) {}
	n.Machine = func() (Machine, error) { return machine, nil }
	n.Decrypt = func(s host.Source) (map[string][]byte, error) { return grants(v1.BackupOfVolume, s.Sealed) }
	roundOf := func(name string) backupseries.Round {
		series, volume := meta.New[v1.BackupSeries](name), meta.New[v1.Volume](name)
		series.Spec = v1.BackupSeriesSpec{Content: v1.BackupOfVolume, Volume: name, URL: url, Sealed: name, Keep: v1.BackupRetention{Last: 1}}
		return backupseries.Round{Series: series, Volume: volume, BackUp: true}
	}
	round := roundOf("data")
	round.With = []backupseries.Round{roundOf("wal")}
	expect := func(when string, fails bool, ofData int) {
		t.Helper()
		o := n.RunRound(t.Context(), round)
		wal := o.With[0]
		hasFailed := o.Failed != nil && wal.Failed != nil
		if hasFailed != fails || o.Found.Backups != ofData || wal.Found.Backups != 1 {
			t.Fatalf("%s: %+v, want %d backups of data and one of wal", when, o, ofData)
		}
	}
	expect("at first", false, 1)

	roots, err := filepath.Glob(filepath.Join(disk, "*/*/volume.wal/roots"))
	must(t, err)
	machine.captured = func() { // the next upload of wal finds the name of its marker taken
		must(t, os.Rename(roots[0], roots[0]+"-away"))
		must(t, os.WriteFile(roots[0], nil, 0o600))
	}
	for range 2 {
		if o := n.RunRound(t.Context(), round); o.Failed == nil || o.With[0].Failed == nil {
			t.Fatalf("half a set is no failure of both series: %+v", o)
		}
		must(t, os.Remove(roots[0]))
		must(t, os.Rename(roots[0]+"-away", roots[0]))
	}
	machine.captured = func() {}
	n.Machine = func() (Machine, error) { return nil, errors.New("containerd is away") }
	expect("after two half sets", true, 2)

	n.Machine = func() (Machine, error) { return machine, nil }
	expect("after a whole one", false, 1)
}
