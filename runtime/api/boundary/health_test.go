package boundary

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

func TestAVolumeHasOneHealthForAll(t *testing.T) {
	const url = "s3://classified/site"
	failed := meta.Condition{Type: v1.ConditionBackedUp, Status: meta.False, Reason: "Failed", Message: url + " does not answer"}
	for name, c := range map[string]struct {
		change func(*v1.BackupSeries)
		want   health.Health
	}{
		"backed up":  {func(*v1.BackupSeries) {}, health.Healthy},
		"failed":     {func(s *v1.BackupSeries) { s.Status.Conditions[0] = failed }, health.Degraded},
		"former URL": {func(s *v1.BackupSeries) { s.Spec.URL += "-old" }, health.Degraded},
		"node gone":  {func(s *v1.BackupSeries) { s.Spec.StoredOn = "n2" }, health.Degraded},
		"same disk":  {func(s *v1.BackupSeries) { s.Status.Found.SameDisk = true }, health.Degraded},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, "shop:Volume shop-data {}")
			assess := func(as store.Store) (health.Input, []meta.Object) {
				all, _, err := as.List(t.Context())
				must(t, err)
				return health.Input{Snapshot: control.NewSnapshot(v1.Kinds, all, 0), Now: time.Now()}, all
			}
			write := func(o meta.Object) {
				_, err := s.raw.Commit(t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
				must(t, err)
			}
			target, volume := meta.New[v1.BackupTarget]("offsite"), s.get("Volume", "shop-data")
			target.Spec.URL, target.Status.URL = url, url
			write(target)
			in, _ := assess(s.admin)
			for _, of := range []string{"shop-data", "blog-data", ""} {
				series := meta.New[v1.BackupSeries]("offsite-" + of + "-1")
				series.Spec = v1.BackupSeriesSpec{Target: "offsite", Content: v1.BackupOfState, Node: "n1", URL: url, Site: "classified"}
				if of != "" {
					series.Spec.Content, series.Spec.Volume, series.Spec.VolumeUID = v1.BackupOfVolume, of, s.get("Volume", of).Meta().UID
				}
				series.Status.Found.Backups = 1
				series.Status.Conditions = meta.Conditions{{Type: v1.ConditionBackedUp, Status: meta.True}}
				c.change(series)
				series.Status.State = health.BackupState(in, series) // as the leader does
				write(series)
			}

			in, _ = assess(s.admin)
			forAdmin := health.Assess(in, volume)
			in, seen := assess(s.shop)
			if got := health.Assess(in, volume); got.Health != c.want || forAdmin.Health != c.want || got.Reason != forAdmin.Reason {
				t.Errorf("the project gets %+v, and an admin %+v; want %s for both", got, forAdmin, c.want)
			}
			for _, o := range seen {
				text, err := meta.Encode(o)
				must(t, err)
				if strings.Contains(string(text), "classified") || strings.Contains(string(text), "blog") || o.Key().Name == "offsite--1" {
					t.Errorf("the project sees %s", text)
				}
			}
		})
	}
}

// Without them, a volume whose backups go to another node would seem to have lost these.
func TestAProjectSeesItsBackupFiles(t *testing.T) {
	s := newSite(t, "shop:Volume shop-data {}")
	n := meta.CloneOf(s.get("Node", "n1").(*v1.Node))
	n.Status.BackupFiles = []v1.BackupFile{{Data: "blog-data-7", Path: "/b"}, {Data: "shop-data-9", Path: "/s"}}
	_, err := s.raw.Commit(t.Context(), store.UpdateOp(n))
	must(t, err)
	seen, err := s.shop.Get(t.Context(), n.Key())
	must(t, err)
	if files := seen.(*v1.Node).Status.BackupFiles; len(files) != 1 || files[0].Path != "/s" {
		t.Errorf("the project sees the files %v", files)
	}
}
