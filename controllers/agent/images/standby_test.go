package images

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

func TestStandbyReportsMissingImages(t *testing.T) {
	node, own, other := meta.New[v1.Node]("n2"), meta.New[v1.Volume]("own"), meta.New[v1.Volume]("other")
	node.Status.Images = []string{"db:1", "sha256:aa", "tool:latest"}
	images := []string{"db:1@sha256:aa", "db:1@sha256:bb", "tool"}
	own.Status.Standby = v1.VolumeStandbyStatus{Node: "n2", Images: images}
	other.Status.Standby = v1.VolumeStandbyStatus{Node: "n3", Images: images}
	c := Standby{Node: "n2", Host: struct{ host.Images }{}}
	snapshot := control.NewSnapshot(v1.Kinds, []meta.Object{node, own, other}, 1)
	tx := control.NewTx(snapshot, new(c.Contract()), controltest.Start)
	if _, err := c.Reconcile(t.Context(), tx, ""); err != nil {
		t.Fatal(err)
	}
	ops, err := tx.Ops()
	if err != nil || len(ops) != 1 {
		t.Fatalf("writes = %v, %v, want one", ops, err)
	}
	if got := ops[0].Object.(*v1.Volume).Status.Standby.MissingImages; !slices.Equal(got, images[1:2]) {
		t.Errorf("missing images = %q, want %q", got, images[1:2])
	}
}
