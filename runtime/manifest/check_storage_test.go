package manifest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store/memstore"
)

func TestCostOfAStandbyIsStated(t *testing.T) {
	for _, c := range []struct {
		storage        v1.VolumeStorage
		made           bool // without a storage
		obstacle, want string
	}{
		{},
		{obstacle: "no xfs", want: "on node n1, each copy of volume db will read every changed file whole"},
		{storage: v1.StoragePlain, want: "warrenctl volume convert db"},
		{storage: v1.StoragePlain, obstacle: "no xfs", want: "node n1 cannot convert it: no xfs"},
		{storage: v1.StoragePool, obstacle: "no xfs"},
		{made: true},
		{made: true, obstacle: "no xfs", want: "node n1 cannot convert it: no xfs"},
	} {
		node, old, next := meta.New[v1.Node]("n1"), meta.New[v1.Volume]("db"), meta.New[v1.Volume]("db")
		node.Status.PoolObstacle = c.obstacle
		next.Spec.Node, old.Spec.Node = "n1", "n1"
		old.Status = v1.VolumeStatus{Node: "n1", Made: c.storage != "" || c.made}
		old.Status.Conditions = meta.Conditions{{Type: v1.ConditionStorage, Reason: string(c.storage)}}
		next.Spec.Standby.Every = meta.Duration(time.Minute)
		old.SetDefaults()
		next.SetDefaults()
		plan, err := manifest.Compare(t.Context(), memstore.New(node, old), []meta.Object{next}, manifest.Options{Check: true})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(plan.Findings); !strings.Contains(got, c.want) || c.want == "" && len(plan.Findings) > 0 {
			t.Errorf("%+v: findings = %s", c, got)
		}
	}
}
