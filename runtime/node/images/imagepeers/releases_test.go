package imagepeers

import (
	"fmt"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestWhoFetchesARelease(t *testing.T) {
	nodes := []struct {
		name, arch string
		role       v1.Role
		state      v1.UpgradeState
		follows    string
	}{
		{"a", "amd64", v1.RoleWorker, v1.UpgradeCurrent, ""},
		{"b", "amd64", v1.RoleWorker, v1.UpgradeRefused, ""},
		{"c", "amd64", v1.RoleWorker, v1.UpgradeRefused, "b"},
		{"d", "amd64", v1.RoleWorker, "", ""},
		{"e", "amd64", v1.RoleWorker, v1.UpgradeFetching, "d"},
		{"f", "amd64", v1.RoleWorker, v1.UpgradeRefused, "d"},
		{"g", "arm64", v1.RoleWorker, v1.UpgradeFetching, "m"},
		{"late", "riscv64", v1.RoleWorker, v1.UpgradeRefused, ""},
		{"prompt", "riscv64", v1.RoleWorker, v1.UpgradeFetching, "late"},
		{"m", "arm64", v1.RoleManager, v1.UpgradeFetching, ""},
	}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.TaskNetwork = "10.0.0.0/16"
	ops := []store.Op{store.CreateOp(cluster)}
	for i, x := range nodes {
		n := meta.New[v1.Node](x.name)
		n.Status = v1.NodeStatus{
			State: v1.NodeReady, Subnet: fmt.Sprintf("10.0.%d.0/24", i+1), Arch: x.arch, Role: x.role,
			UpgradeOrder: v1.UpgradeOrder{Step: v1.UpgradeFetch, Image: "shop/warren:3@" + digest},
			Upgrade:      v1.UpgradeReport{State: x.state},
		}
		if x.name == "late" {
			n.Status.Upgrade.Reason = release.ReasonNotImported
		}
		ops = append(ops, store.CreateOp(n))
	}
	d := Directory{Store: memstore.New(), Peers: newPeers(t)}
	if _, err := d.Store.Commit(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
	for _, x := range nodes {
		found, err := d.Locate(t.Context(), x.name, digest)
		got := ""
		if peers := found.GetPeers(); len(peers) > 0 {
			got = peers[0].GetNode()
		}
		if err != nil || got != x.follows {
			t.Errorf("%s follows %q, want %q; %v", x.name, got, x.follows, err)
		}
	}
}
