package sitebackups

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/health"
)

func TestWhoReportsOtherClusters(t *testing.T) {
	const manifest = "roots/1-0000000000000001-00000001.backup"
	objectOf := func(cluster string, kind repository.Kind, name string) string {
		return repository.Series{Cluster: cluster, Kind: kind, Name: string(kind)}.Prefix() + name
	}
	old, own := objectOf("OLD", repository.State, manifest), objectOf("SHOP", repository.State, manifest)
	ownVolume := objectOf("SHOP", repository.Volume, manifest)
	for name, c := range map[string]struct {
		objects       []string
		request, want string
	}{
		"a new site":                   {objects: []string{old}, want: "OLD"},
		"its volume was faster":        {objects: []string{old, ownVolume}, want: "OLD"},
		"alone":                        {objects: []string{ownVolume}},
		"upgraded or recovered":        {objects: []string{old, own}},
		"the others have been removed": {objects: []string{objectOf("OLD", repository.State, "roots/7.fence")}},
		"accepted before it backed up": {objects: []string{old}, request: health.AcceptLossPrefix + "1"},
	} {
		n, disk := newNode(t, "a"), t.TempDir()
		to, err := target.Open(target.Location{Kind: target.Directory, Path: disk}, target.Options{})
		must(t, err)
		for _, object := range c.objects {
			must(t, to.Put(t.Context(), object, []byte("x")))
		}
		series := meta.New[v1.BackupSeries]("state")
		series.Spec = v1.BackupSeriesSpec{Content: v1.BackupOfState, URL: "node://a" + disk, Request: c.request}
		grants, err := Unlock(backups.Settings{Cluster: "SHOP", URL: series.Spec.URL, Passphrase: []byte("horse")})
		must(t, err)
		n.HostPaths = []string{disk}
		n.Decrypt = func(host.Source) (map[string][]byte, error) { return grants(v1.BackupOfState, "") }
		o := n.RunRound(t.Context(), backupseries.Round{Series: series})
		if o.OtherClusters != c.want || o.Unavailable != nil {
			t.Errorf("%s: found %q, %v; want %q", name, o.OtherClusters, o.Unavailable, c.want)
		}

		must(t, to.Put(t.Context(), objectOf("OLD", repository.Volume, manifest), []byte("x")))
		for volume, want := range map[string]string{"volume": "on node a: warrenctl volume restore volume --from '" + disk, "db": ""} {
			values, err := grants(v1.BackupOfVolume, volume)
			must(t, err)
			err = n.CheckNamesakes(t.Context(), values[grantValue])
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s: namesakes of %s: got %v, want %q", name, volume, err, want)
			}
		}
	}
}
