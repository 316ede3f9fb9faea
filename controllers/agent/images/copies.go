package images

import (
	"cmp"
	"context"
	"hash/fnv"
	"reflect"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/imagechoice"
)

// This file tells a manager which images it must keep copies of, so that no image is lost with a node: those that users
// have imported or pinned, earlier imports that are still in use, and those that a running service or a CronJob needs and only one node has.

// Copies works on all images at once.
type Copies struct {
	Node string
	Host host.ImageCopies
}

// Contract implements control.Controller.
func (Copies) Contract() control.Contract {
	return control.Contract{
		Name: "agent/image-copies", Runs: control.OnEveryNode,
		Reads: []control.Input{{Kind: "ImageCopy"}, {Kind: "Service", Same: control.Same(sameNeeds)},
			{Kind: "Node", Same: control.Same(sameNode)}, {Kind: "Cluster"},
			{Kind: "CronJob", Same: trigger.SameGeneration},
			// An image in use is superseded only by a change of an ImageCopy or a Service.
			{Kind: "Task", Items: control.NoItems}, {Kind: "Job", Items: control.NoItems}},
	}
}

func sameNeeds(a, b *v1.Service) bool {
	return slices.Equal(neededBy(a), neededBy(b)) && slices.Equal(imagechoice.ImageUses(a), imagechoice.ImageUses(b))
}

// sameNode ignores what does not matter for where a copy goes.
func sameNode(a, b *v1.Node) bool {
	return v1.IsWitness(a) == v1.IsWitness(b) && a.Status.State == b.Status.State && a.Status.Role == b.Status.Role &&
		a.Status.DiskFull == b.Status.DiskFull && reflect.DeepEqual(a.Status.Images, b.Status.Images)
}

// Reconcile implements control.Controller.
func (c Copies) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	want := []host.ImageCopy{}
	for _, i := range control.List[v1.ImageCopy](tx) {
		// Without a registry, clients can get the blobs that a manifest names only from managers.
		want = append(want, host.ImageCopy{Image: i.Spec.Name, Digest: i.Spec.Digest, Pinned: i.Spec.Pinned, Exact: i.Spec.Imported})
	}
	for _, i := range imagechoice.Superseded(imagechoice.CollectImports(tx.Each), nil) { // any manager may have to back it up
		want = append(want, host.ImageCopy{Image: i.Name, Digest: i.Digest, Exact: true, WhileNeeded: true})
	}
	if self, ok := control.Get[v1.Node](tx, c.Node); ok && v1.IsWitness(self) {
		// It fetches nothing, but keeps what was pushed to it, which may be the only copy.
		want = slices.DeleteFunc(want, func(i host.ImageCopy) bool { return !slices.Contains(self.Status.Images, i.Digest) })
	}
	nodes, seen := control.List[v1.Node](tx), map[string]bool{}
	var needed []string
	for _, s := range control.List[v1.Service](tx) {
		needed = append(needed, neededBy(s)...)
	}
	for _, j := range control.List[v1.CronJob](tx) {
		needed = append(needed, j.Spec.JobTemplate.AllImages()...)
	}
	for _, image := range needed {
		if !seen[image] && SecondNode(nodes, image) == c.Node {
			want = append(want, host.ImageCopy{Image: image})
		}
		seen[image] = true
	}
	slices.SortFunc(want, func(a, b host.ImageCopy) int {
		return cmp.Or(strings.Compare(a.Image, b.Image), strings.Compare(a.Digest, b.Digest))
	})
	c.Host.SetImageCopies(slices.Compact(want))
	return control.Result{}, nil
}

// neededBy returns the images of a service that runs, with digests as far as they are known.
func neededBy(s *v1.Service) []string {
	if s.Status.Ready == 0 {
		return nil
	}
	all := slices.Clone(s.Spec.AllImages())
	if d := s.Status.Image.Digest; d != "" && v1.ImageDigest(all[0]) == "" {
		all[0] += "@" + d
	}
	return all
}

// SecondNode returns the manager that has to get a copy of an image, or "" if two nodes have it, or none. All managers choose the same one, since it
// follows from the nodes alone. Workers get only what their tasks name.
func SecondNode(nodes []*v1.Node, image string) (name string) {
	have, most, listed := 0, uint64(0), cmp.Or(v1.ImageDigest(image), v1.ImageName(image))
	for _, n := range nodes {
		if n.Status.State != v1.NodeReady {
			continue
		}
		if _, has := slices.BinarySearch(n.Status.Images, listed); has {
			have++
			continue
		}
		if n.Status.Role != v1.RoleManager || v1.IsWitness(n) || n.Status.DiskFull != "" {
			continue
		}
		h := fnv.New64a()
		_, _ = h.Write([]byte(image + "\n" + n.Metadata.Name))
		if sum := h.Sum64(); sum >= most {
			name, most = n.Metadata.Name, sum
		}
	}
	if have != 1 {
		return ""
	}
	return name
}
