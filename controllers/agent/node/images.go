package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Limits of the images that a node lists: its object is sent to all managers with each change.
const (
	mostImages = 200
	mostBytes  = 16 << 10
)

// imagesOf returns the names of complete images, sorted. If there are too many, it returns those of the newest.
func imagesOf(all []host.Image) (names []string) {
	all = slices.DeleteFunc(slices.Clone(all), func(i host.Image) bool { return i.Status != "" })
	slices.SortFunc(all, func(a, b host.Image) int {
		return cmp.Or(b.Created.Compare(a.Created), strings.Compare(a.Name, b.Name))
	})
	bytes, there := 0, map[string]bool{}
	for _, image := range all {
		for _, name := range []string{image.Digest, v1.ImageName(image.Name)} {
			if there[name] || name != image.Digest && strings.Contains(name, "sha256:") { // its digest is listed
				continue
			}
			if bytes += len(name); bytes > mostBytes || len(names) == mostImages {
				slices.Sort(names)
				return names
			}
			names, there[name] = append(names, name), true
		}
	}
	slices.Sort(names)
	return names
}

// describeInventory reports what the machine has. If it cannot list its images now, they stay as they are: it
// triggers another run when it can.
func (c Controller) describeInventory(ctx context.Context, n *v1.Node) {
	n.Status.SealKey = cmp.Or(c.SealKey, n.Status.SealKey)
	n.Status.Locked = c.Keys != nil && c.Keys.Locked()
	facts := c.Machine.Facts()
	n.Status.Devices, n.Status.DeviceNames = facts.Devices, facts.DeviceNames
	if c.DiskFull != nil {
		n.Status.DiskFull = c.DiskFull()
	}
	n.Status.Downloading = c.Downloads != nil && c.Downloads.Downloading()
	if c.Images == nil {
		return
	}
	if all, err := c.Images.ListImages(ctx); err == nil {
		n.Status.Images = imagesOf(all)
	}
}

// shareRate has this machine download at its part of the permitted rate. Without managers, what it knows stays as it was.
func (c Controller) shareRate(nodes []*v1.Node) {
	if c.Downloads == nil {
		return
	}
	sharing := 1
	for _, n := range nodes {
		if n.Metadata.Name != c.Node && downloads(n) {
			sharing++
		}
	}
	c.Downloads.ShareRate(sharing)
}

func downloads(n *v1.Node) bool { return n.Status.Downloading && n.Status.State != v1.NodeDown }
