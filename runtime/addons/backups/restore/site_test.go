package restore

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestRecovered(t *testing.T) {
	cluster, target := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.BackupTarget]("offsite")
	target.Status.Restorable = 1
	all := Recovered([]meta.Object{cluster, target, meta.New[v1.BackupSeries]("offsite-db")}, 7)
	if len(all) != 2 || all[0].(*v1.Cluster).Status.Epoch != 7 || all[1].(*v1.BackupTarget).Status.Restorable != 0 {
		t.Errorf("recovered %+v, want the new epoch and no reports", all)
	}
	if epoch := Recovered(all, 0)[0].(*v1.Cluster).Status.Epoch; epoch != 7 {
		t.Errorf("epoch after a takeover = %d, want 7", epoch)
	}
}
