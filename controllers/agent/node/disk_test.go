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
	cluster, node, manager := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Node]("n1"), meta.New[v1.Node]("m1")
	manager.Status.Role = v1.RoleManager
	type disk struct {
		size, free meta.Bytes // MiB
		fault      v1.DiskFaultReason
	}
	for _, step := range []struct {
		what, managerVersion string
		is, want             disk
	}{
		{"an old manager", "0.2.1", disk{4000, 2000, v1.DiskStalled}, disk{}},
		{"the first report", meta.Release, disk{4000, 2000, v1.DiskStalled}, disk{4000, 1900, v1.DiskStalled}},
		{"a little less", meta.Release, disk{3990, 1910, ""}, disk{4000, 1900, ""}},
		{"a little more", meta.Release, disk{4000, 2100, ""}, disk{4000, 1900, ""}},
		{"not measured yet", meta.Release, disk{}, disk{4000, 1900, ""}},
		{"less than reported", meta.Release, disk{4000, 1880, ""}, disk{4000, 1786, ""}},
		{"full", meta.Release, disk{4000, 0, v1.DiskNoSpace}, disk{4000, 1, v1.DiskNoSpace}},
		{"enlarged", meta.Release, disk{8000, 4000, ""}, disk{8000, 3800, ""}},
		{"a downgrade", "0.2.1", disk{8000, 4000, ""}, disk{}},
	} {
		manager.Status.Version = step.managerVersion + "+f186aae"
		manager.Status.Features = v1.AnnouncedFeatures(manager.Status.Version)
		c := Controller{
			Node: "n1", Role: v1.RoleWorker, Machine: machine{}, SetHeartbeat: func(time.Duration) {}, SetRole: func(v1.Role) {},
			DiskFault: func() v1.DiskFault { return v1.DiskFault{Reason: step.is.fault} },
			DiskSpace: func() (size, free meta.Bytes) { return step.is.size * mebibyte, step.is.free * mebibyte },
		}
		contract := c.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{cluster, node, manager}, 1), &contract, controltest.Start)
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
