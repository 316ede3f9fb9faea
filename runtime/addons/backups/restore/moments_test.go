package restore

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestRecoveryTakesVolumesOfOneMoment(t *testing.T) {
	of := func(volume, other string, at int) Backup {
		b := made(fmt.Sprint(volume, at), "A@0", OfVolume(volume), 7, at)
		if other != "" {
			b.Set, b.With = fmt.Sprint(at), []string{other}
		}
		return b
	}
	data := func(at int) Backup { return of("data", "wal", at) }
	wal := func(at int) Backup { return of("wal", "data", at) }
	const refusal = "--skip volume/data --skip volume/wal"
	for name, c := range map[string]struct {
		backups  []Backup
		skip     []string
		here     string
		takeover bool
		want     string
	}{
		"the newest set":       {backups: []Backup{data(3), data(2), wal(3), wal(2)}, want: "[data3 wal3]"},
		"half a set":           {backups: []Backup{data(3), data(2), wal(2)}, want: "[data2 wal2]"},
		"a damaged half":       {backups: []Backup{data(3), data(2), broken(wal(3)), wal(2)}, want: "[data2 wal2]"},
		"only halves":          {backups: []Backup{data(3), wal(2)}, want: refusal},
		"made one by one":      {backups: []Backup{of("data", "", 3), of("wal", "", 3)}, want: refusal},
		"one is skipped":       {backups: []Backup{data(3), wal(2)}, skip: []string{"volume/wal"}, want: "[data3 ]"},
		"one has no backup":    {backups: []Backup{of("data", "", 3)}, want: "[data3 ]"},
		"one has current data": {backups: []Backup{data(3), wal(3)}, here: "data-7", want: refusal},
		"nobody can be asked":  {backups: []Backup{data(3), wal(2)}, takeover: true, want: "[ ]"},
	} {
		task := meta.New[v1.Task]("db-1")
		objects := []meta.Object{task}
		for _, volume := range []string{"data", "wal"} {
			v := meta.New[v1.Volume](volume)
			v.Metadata.UID, v.Status.Node, v.Status.Made = 7, "n1", true
			task.Spec.Mounts, objects = append(task.Spec.Mounts, v1.Mount{Volume: volume}), append(objects, v)
		}
		p, err := NewPlan(Catalog{Backups: append(c.backups, made("state", "A@0", State, 0, 1))}, Options{Skip: c.skip})
		if err != nil {
			t.Fatal(err)
		}
		p.isSuccession = c.takeover
		err = p.Complete(objects, 20, Machine{Node: "n1", HasData: func(id string) bool { return id == c.here }})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint([]string{p.Parts[1].Backup.ID, p.Parts[2].Backup.ID})
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
