package node

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// stock are the images of a machine.
type stock struct {
	host.Images
	all []host.Image
}

// ListImages implements host.Images.
func (s *stock) ListImages(context.Context) ([]host.Image, error) { return s.all, nil }

func TestImagesOf(t *testing.T) {
	got := imagesOf([]host.Image{
		{Name: "docker.io/library/web:2", Digest: "sha256:b"},
		{Name: "registry.example/web:2", Digest: "sha256:b"},
		{Name: "docker.io/library/web@sha256:b", Digest: "sha256:b"},
		{Name: "sha256:c", Digest: "sha256:c"},
		{Name: "docker.io/library/half:1", Digest: "sha256:d", Status: "Incomplete (1 of 3)"},
	})
	if want := []string{"registry.example/web:2", "sha256:b", "sha256:c", "web:2"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	var many []host.Image
	for i := range 1000 {
		many = append(many, host.Image{Name: fmt.Sprintf("web:%d", i), Digest: fmt.Sprintf("sha256:%064d", i), Created: time.Unix(int64(i), 0)})
	}
	got = imagesOf(many)
	size := 0
	for _, name := range got {
		size += len(name)
	}
	if len(got) > mostImages || size > mostBytes || !slices.IsSorted(got) || !slices.Contains(got, "web:999") || slices.Contains(got, "web:0") {
		t.Errorf("of 1000 images %d names of %d bytes are told: %q", len(got), size, got)
	}
}

func TestInventory(t *testing.T) {
	cluster, node := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Node]("n1")
	cluster.Spec.ID = "x"
	images := &stock{all: []host.Image{{Name: "web:1", Digest: "sha256:a"}}}
	m := machine{}
	c := Controller{Node: "n1", Machine: m, Network: m, SetHeartbeat: func(time.Duration) {}, Role: v1.RoleWorker, SetRole: func(v1.Role) {}, Images: images, SealKey: "key"}
	contract := c.Contract()
	for i, step := range []struct {
		what    string
		change  func()
		writes  bool
		images  []string
		sealKey string
	}{
		{"the first report", func() {}, true, []string{"sha256:a", "web:1"}, "key"},
		{"nothing is new", func() {}, false, []string{"sha256:a", "web:1"}, "key"},
		{"another image", func() { images.all[0].Name = "web:2" }, true, []string{"sha256:a", "web:2"}, "key"},
	} {
		step.change()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{cluster, node}, int64(i+1)), &contract, controltest.Start)
		if _, err := c.Reconcile(t.Context(), tx, ""); err != nil {
			t.Fatal(err)
		}
		ops, err := tx.Ops()
		if err != nil || len(ops) > 0 != step.writes {
			t.Fatalf("step %d, %s: %d writes, %v", i, step.what, len(ops), err)
		}
		if len(ops) > 0 {
			node = meta.CloneOf(ops[0].Object.(*v1.Node))
		}
		if !slices.Equal(node.Status.Images, step.images) || node.Status.SealKey != step.sealKey {
			t.Errorf("step %d, %s: images %q, key %q", i, step.what, node.Status.Images, node.Status.SealKey)
		}
	}
}

// link notes how many machines share the rate.
type link struct {
	is      bool
	sharing int
	closed  []netip.Prefix
}

// Downloading implements host.Downloads.
func (d *link) Downloading() bool { return d.is }

// ShareRate implements host.Downloads.
func (d *link) ShareRate(machines int) { d.sharing = machines }

// SetClosedRanges implements host.Downloads.
func (d *link) SetClosedRanges(ranges []netip.Prefix) { d.closed = ranges }

// TestShareRate counts those that download now. A node that is down does not.
func TestShareRate(t *testing.T) {
	cluster, own, a, b, down := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Node]("n1"), meta.New[v1.Node]("a"), meta.New[v1.Node]("b"), meta.New[v1.Node]("down")
	a.Status.Downloading, down.Status.Downloading, down.Status.State = true, true, v1.NodeDown
	cluster.Spec.ClosedRanges = []v1.ClosedRange{{Range: "192.168.10.0/24", Except: []string{"service/poller"}}}
	d := &link{is: true}
	m := machine{}
	c := Controller{Node: "n1", Machine: m, Network: m, SetHeartbeat: func(time.Duration) {}, Role: v1.RoleWorker, SetRole: func(v1.Role) {}, Downloads: d}
	contract := c.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{cluster, own, a, b, down}, 1), &contract, controltest.Start)
	if _, err := c.Reconcile(t.Context(), tx, ""); err != nil {
		t.Fatal(err)
	}
	ops, err := tx.Ops()
	if err != nil || len(ops) != 1 || !ops[0].Object.(*v1.Node).Status.Downloading || d.sharing != 2 {
		t.Errorf("%+v, %v, shared by %d", ops, err, d.sharing)
	}
	if len(d.closed) != 1 {
		t.Errorf("closed to registries: %v, want the cluster's range", d.closed)
	}
	if len(c.nodeChanged(b, a)) == 0 || len(c.nodeChanged(b, b)) > 0 || len(c.nodeChanged(a, down)) == 0 {
		t.Error("a node that begins or ends to download counts, no other change does")
	}
}
