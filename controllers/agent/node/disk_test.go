package node

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

func TestDisk(t *testing.T) {
	cluster, node := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Node]("n1")
	type disk struct {
		size, free meta.Bytes // MiB
		fault      v1.DiskFaultReason
	}
	for _, step := range []struct {
		what     string
		is, want disk
	}{
		{"the first report", disk{4000, 2000, v1.DiskStalled}, disk{4000, 1900, v1.DiskStalled}},
		{"a little less", disk{3990, 1910, ""}, disk{4000, 1900, ""}},
		{"a little more", disk{4000, 2100, ""}, disk{4000, 1900, ""}},
		{"not measured yet", disk{}, disk{4000, 1900, ""}},
		{"less than reported", disk{4000, 1880, ""}, disk{4000, 1786, ""}},
		{"full", disk{4000, 0, v1.DiskNoSpace}, disk{4000, 1, v1.DiskNoSpace}},
		{"enlarged", disk{8000, 4000, ""}, disk{8000, 3800, ""}},
	} {
		c := Controller{
			Node: "n1", Role: v1.RoleWorker, Machine: machine{}, SetHeartbeat: func(time.Duration) {}, SetRole: func(v1.Role) {},
			DiskFault: func() v1.DiskFault { return v1.DiskFault{Reason: step.is.fault} },
			DiskSpace: func() (size, free meta.Bytes) { return step.is.size * mebibyte, step.is.free * mebibyte },
		}
		contract := c.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{cluster, node}, 1), &contract, controltest.Start)
		if _, err := c.Reconcile(t.Context(), tx, ""); err != nil {
			t.Fatal(err)
		}
		ops, err := tx.Ops()
		if err != nil {
			t.Fatal(err)
		}
		if len(ops) > 0 {
			node = ops[0].Object.(*v1.Node)
		}
		s := node.Status
		if got := (disk{s.Capacity.Disk / mebibyte, s.DiskFree / mebibyte, s.DiskFault.Reason}); got != step.want {
			t.Errorf("%s: status = %+v, want %+v", step.what, got, step.want)
		}
	}
}
