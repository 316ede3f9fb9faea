package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// preferences rank the nodes that fit, the most significant first. A lower rank is better. If all are equal, the first node by name is
// chosen.
var preferences = [...]struct {
	rank func(*v1.Task, *nodeInfo) int
	best string // why the node was chosen
}{
	{hasFullDisk, "has no full disk"},
	{lastTried, "has not failed to fetch the image, or longest ago"},
	{opensPort, "has the published port open already"},
	{blocksTasks, "blocks no traffic of tasks"},
	{lacksPredecessor, "runs the task that it replaces"},
	{lessSpread, "is in the group of nodes with the fewest tasks of the service"},
	{others, "had the fewest tasks of the service"},
	{mayLackDisk, "has free space beyond all reservations"},
	{isLowOnDisk, "has disk space to spare"},
	{lacksImage, "has the image"},
	{lacksLayers, "has the image before it"},
	{func(_ *v1.Task, p *nodeInfo) int { return p.tasks }, "had the fewest tasks"},
}

// ranks are those of a node, by preference.
type ranks [len(preferences)]int

func ranksOf(t *v1.Task, p *nodeInfo) (r ranks) {
	for i, x := range &preferences {
		r[i] = x.rank(t, p)
	}
	return r
}

// better reports whether a is a better node for a task than b, whose ranks are known.
func better(t *v1.Task, a, b *nodeInfo, ofB *ranks) bool {
	for i, x := range &preferences {
		if d := x.rank(t, a) - ofB[i]; d != 0 {
			return d < 0
		}
	}
	return a.name < b.name
}

// lastTried returns 0 for a node that was not tried yet or has the image now, and the highest rank for the node that failed to pull it
// last. A node where another task of the service waits for the image was tried, too.
func lastTried(t *v1.Task, p *nodeInfo) int {
	tried := v1.TriedNodes(t)
	for i := len(tried) - 1; i >= 0; i-- {
		if tried[i] == p.name && i < len(tried)-1 && v1.HasImage(p.node, t) {
			return 0
		} else if tried[i] == p.name {
			return i + 2
		}
	}
	waits := func(x *v1.Task) bool { return x.Status.Reason == v1.ReasonImagePull && x.Spec.Image == t.Spec.Image }
	if slices.ContainsFunc(p.services[t.Spec.Service], waits) {
		return 1
	}
	return 0
}

// lacksPredecessor prefers the one node that can keep a task from running beside its predecessor.
func lacksPredecessor(t *v1.Task, p *nodeInfo) int {
	if t.Metadata.Annotations[v1.AnnotationFollowsUnlessListening] == p.name {
		return 0
	}
	return 1
}

// opensPort prefers the node of the predecessor for tasks with host ports: clients know its address.
func opensPort(t *v1.Task, p *nodeInfo) int {
	if len(p.ports.of[t.Spec.Service]) > 0 && p.predecessor(t) != nil {
		return 0
	}
	return 1
}

// blocksTasks avoids a node on which a task may be ready and still get no request.
func blocksTasks(_ *v1.Task, p *nodeInfo) int {
	for _, b := range p.node.Status.Blocked {
		if b.Traffic == v1.TrafficTasks || b.Traffic == v1.TrafficTunnels {
			return 1
		}
	}
	return 0
}

// others counts the tasks of the service, except for those of the same slot, which will stop.
func others(t *v1.Task, p *nodeInfo) (n int) {
	for _, x := range p.services[t.Spec.Service] {
		if !v1.SameSlot(x, t) {
			n++
		}
	}
	return n
}

// lacksImage prefers nodes with the image, according to the node and to the tasks of the service: nodes of earlier releases do not
// report images.
func lacksImage(t *v1.Task, p *nodeInfo) int {
	image := cmp.Or(t.Spec.ImageDigest, v1.ImageDigest(t.Spec.Image))
	runs := func(other *v1.Task) bool {
		return image != "" && other.Status.ImageDigest == image && !v1.FetchesImage(other)
	}
	if slices.ContainsFunc(p.services[t.Spec.Service], runs) {
		return 0
	}
	if v1.HasImage(p.node, t) {
		return 0
	}
	return 1
}

// lacksLayers prefers the node of the predecessor, which has at least some layers of the image.
func lacksLayers(t *v1.Task, p *nodeInfo) int {
	if p.predecessor(t) != nil {
		return 0
	}
	return 1
}

// choice returns why a node was chosen.
func choice(t *v1.Task, best *nodeInfo, refused []int, places []*nodeInfo) string {
	fit := len(places)
	for _, n := range refused {
		fit -= n
	}
	switch fit {
	case 0:
		return fmt.Sprintf("%s has room for it when %s is gone", best.name, best.predecessor(t).Metadata.Name)
	case 1:
		return fmt.Sprintf("%s is the only one of %d nodes that fits", best.name, len(places))
	}
	for _, x := range preferences {
		ofBest := x.rank(t, best)
		worse := func(p *nodeInfo) bool { return x.rank(t, p) > ofBest && refusedBy(t, p) < 0 }
		if slices.ContainsFunc(places, worse) {
			return fmt.Sprintf("%d of %d nodes fit, and %s %s", fit, len(places), best.name, x.best)
		}
	}
	return fmt.Sprintf("%d of %d nodes fit equally well, and %s is the first by name", fit, len(places), best.name)
}
