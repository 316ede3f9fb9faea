package images

import (
	"cmp"
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// retryInterval is the longest pause between two attempts to fetch an image.
const retryInterval = time.Minute

// Standby fetches the images that tasks would need if this node took over a volume, and reports those that it lacks.
// They come from other nodes, so it needs no login for a registry.
type Standby struct {
	Node string
	Host host.Images // may be nil
}

// Contract implements control.Controller.
func (c Standby) Contract() control.Contract {
	return control.Contract{
		Name: "agent/standby-images", Runs: control.OnEveryNode,
		Reads:  []control.Input{{Kind: "Volume"}, {Kind: "Node", Items: c.nodeChanged}, {Kind: "Cluster"}},
		Writes: []string{"Volume.status.standby.missingImages"},
	}
}

func (c Standby) nodeChanged(old, new meta.Object) []string {
	if cmp.Or(new, old).Key().Name != c.Node {
		return nil
	}
	return control.One(old, new)
}

// Reconcile implements control.Controller.
func (c Standby) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	node, registered := control.Get[v1.Node](tx, c.Node)
	if !registered || c.Host == nil {
		return control.Result{}, nil
	}
	present := map[string]bool{}
	for _, v := range control.List[v1.Volume](tx) {
		if v.Status.Standby.Node != c.Node {
			continue
		}
		var missing []string
		for _, image := range v.Status.Standby.Images {
			if _, seen := present[image]; !seen {
				present[image] = c.ensure(tx, node, image)
			}
			if !present[image] {
				missing = append(missing, image)
			}
		}
		if tx.Room() > 0 { // otherwise the commit triggers another run
			control.Modify(tx, v, func(v *v1.Volume) { v.Status.Standby.MissingImages = missing })
		}
	}
	return control.Result{}, nil
}

// ensure reports whether the node has an image, and fetches it otherwise.
func (c Standby) ensure(tx *control.Tx, node *v1.Node, image string) bool {
	if slices.Contains(node.Status.Images, cmp.Or(v1.ImageDigest(image), v1.ImageName(image))) {
		return true
	}
	if node.Status.DiskFull != "" {
		return false
	}
	pull := func(ctx context.Context) (host.Image, error) {
		return c.Host.PullImage(ctx, host.PullRequest{Image: image}, func(host.Pull) error { return nil })
	}
	// The result counts as well, since a node with very many images does not list them all.
	return control.Work[host.Image]{Key: image, Run: pull, Every: retryInterval}.Want(tx).Done()
}

// imagesOfVolume returns the images to keep for a volume, which may be nil.
func imagesOfVolume(o meta.Object) (images []string) {
	if v, ok := o.(*v1.Volume); ok {
		for _, image := range v.Status.Standby.Images {
			images = append(images, cmp.Or(v1.ImageDigest(image), image))
		}
	}
	return images
}
