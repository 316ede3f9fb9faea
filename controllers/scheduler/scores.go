package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// scores rank the nodes that fit, the most significant first. A lower rank is better. If all are equal, the first
// node by name is chosen.
var scores = [...]struct {
	rank  func(*v1.Task, *nodeInfo) int
	ideal func(unrelated) int // no unrelated node has a lower rank; see search
	best  string              // why the node was chosen
}{
	{hasFullDisk, always(0), "has no full disk"},
	{lastTried, always(0), "has not failed to fetch the image, or longest ago"},
	{opensPort, always(1), "has the published port open already"},
	{blocksTasks, always(0), "blocks no traffic of tasks"},
	{isNotFollowedNode, always(1), "runs the task that it replaces"},
	{lessSpread, always(0), "is in the group of nodes with the fewest tasks of the service"},
	{others, always(0), "had the fewest tasks of the service"},
	{mayLackDisk, always(0), "has free space beyond all reservations"},
	{isLowOnDisk, always(0), "has disk space to spare"},
	{lacksImage, func(u unrelated) int { return oneIf(!u.haveImage) }, "has the image"},
	{lacksLayers, always(1), "has the image before it"},
	{func(_ *v1.Task, n *nodeInfo) int { return n.tasks }, always(0), "had the fewest tasks"}, // as in compareLoad
}

// unrelated is what is known about the nodes other than relatedNodes, without a look at each.
type unrelated struct {
	haveImage bool // at least one of them
}

func always(rank int) func(unrelated) int { return func(unrelated) int { return rank } }

// isIdeal reports whether an unrelated node can beat n by the last score only.
func isIdeal(t *v1.Task, n *nodeInfo, rest unrelated) bool {
	if n.spreads(t) { // its rank depends on all nodes
		return false
	}
	for _, score := range scores[:len(scores)-1] {
		if score.rank(t, n) > score.ideal(rest) {
			return false
		}
	}
	return true
}

// ranks are those of a node, by score.
type ranks [len(scores)]int

// bestNode returns the feasible node with the best scores, or else the one on which the predecessor has to stop
// first.
func (f *fit) bestNode() *nodeInfo {
	if len(f.feasible) == 0 {
		return f.afterPredecessor
	}
	rankSpread(f.task, f.nodes) // tasks on rejected nodes count for their groups, too
	best, top := f.feasible[0], ranksOf(f.task, f.feasible[0])
	for _, n := range f.feasible[1:] {
		if beats(f.task, n, best, &top) {
			best, top = n, ranksOf(f.task, n)
		}
	}
	return best
}

func ranksOf(t *v1.Task, n *nodeInfo) (r ranks) {
	for i, x := range &scores {
		r[i] = x.rank(t, n)
	}
	return r
}

// beats reports whether a node is better for a task than another one, whose ranks are known.
func beats(t *v1.Task, n, other *nodeInfo, ofOther *ranks) bool {
	for i, score := range &scores {
		if d := score.rank(t, n) - ofOther[i]; d != 0 {
			return d < 0
		}
	}
	return n.name < other.name
}

// whyBest explains the result of bestNode.
func (f *fit) whyBest(best *nodeInfo) string {
	t, feasible, all := f.task, len(f.feasible), len(f.nodes)
	switch feasible {
	case 0:
		return fmt.Sprintf("%s has room for it when %s is gone", best.name, best.predecessor(t).Metadata.Name)
	case 1:
		return fmt.Sprintf("%s is the only one of %d nodes that fits", best.name, all)
	}
	count := fmt.Sprintf("%d of %d nodes", feasible, all)
	if f.isPartial {
		count = "at least " + count
	}
	for _, score := range &scores {
		ofBest := score.rank(t, best)
		isWorse := func(n *nodeInfo) bool { return score.rank(t, n) > ofBest }
		if slices.ContainsFunc(f.feasible, isWorse) {
			return fmt.Sprintf("%s fit, and %s %s", count, best.name, score.best)
		}
	}
	return fmt.Sprintf("%s fit equally well, and %s is the first by name", count, best.name)
}

// lastTried returns 0 for a node that was not tried yet or has the image now, and the highest rank for the node
// that failed to pull it last. A node where another task of the service waits for the image was tried, too.
func lastTried(t *v1.Task, n *nodeInfo) int {
	tried := v1.TriedNodes(t)
	for i := len(tried) - 1; i >= 0; i-- {
		if tried[i] == n.name && i < len(tried)-1 && v1.HasImage(n.node, t) {
			return 0
		} else if tried[i] == n.name {
			return i + 2
		}
	}
	waits := func(x *v1.Task) bool { return x.Status.Reason == v1.ReasonImagePull && x.Spec.Image == t.Spec.Image }
	return oneIf(slices.ContainsFunc(n.services[t.Spec.Service], waits))
}

// isNotFollowedNode prefers the one node that can keep a task from running beside its predecessor.
func isNotFollowedNode(t *v1.Task, n *nodeInfo) int {
	return oneIf(t.Metadata.Annotations[v1.AnnotationFollowsUnlessListening] != n.name)
}

// opensPort prefers the node of the predecessor for tasks with host ports: clients know its address.
func opensPort(t *v1.Task, n *nodeInfo) int {
	isOpen := len(n.ports.of[t.Spec.Service]) > 0 && n.predecessor(t) != nil
	return oneIf(!isOpen)
}

// blocksTasks avoids a node on which a task may be ready and still get no request.
func blocksTasks(_ *v1.Task, n *nodeInfo) int {
	for _, b := range n.node.Status.Blocked {
		if b.Traffic == v1.TrafficTasks || b.Traffic == v1.TrafficTunnels {
			return 1
		}
	}
	return 0
}

// others counts the tasks of the service, except for those of the same slot, which will stop.
func others(t *v1.Task, n *nodeInfo) (count int) {
	for _, x := range n.services[t.Spec.Service] {
		if !v1.SameSlot(x, t) {
			count++
		}
	}
	return count
}

// lacksImage prefers nodes with the image, according to the node and to the tasks of the service: a node lists
// only its newest images.
func lacksImage(t *v1.Task, n *nodeInfo) int {
	image := cmp.Or(t.Spec.ImageDigest, v1.ImageDigest(t.Spec.Image))
	runs := func(other *v1.Task) bool {
		return image != "" && other.Status.ImageDigest == image && !v1.FetchesImage(other)
	}
	hasImage := slices.ContainsFunc(n.services[t.Spec.Service], runs) || v1.HasImage(n.node, t)
	return oneIf(!hasImage)
}

// lacksLayers prefers the node of the predecessor, which has at least some layers of the image.
func lacksLayers(t *v1.Task, n *nodeInfo) int { return oneIf(n.predecessor(t) == nil) }
