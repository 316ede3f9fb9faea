package reconciler

import (
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
)

const (
	// pullRetryDelay is how long a node may fail to pull an image before another node is tried. It doubles with each node: an image
	// that no node can pull is tried less and less often, since each attempt costs a commit.
	pullRetryDelay = 10 * time.Second
	// maxTriedNodes is the number of remembered nodes. With so many, the delay is three hours.
	maxTriedNodes = 10
	// maxPullRetryDelay limits the delay if another node has the image and room for the task. imagePollInterval is how often to check
	// that, which costs no commit.
	maxPullRetryDelay = 5 * time.Minute
	imagePollInterval = time.Minute
)

// cannotPull reports whether a task waits for an image that its node cannot pull while other nodes could take it.
func (d *planner) cannotPull(s slot, t *v1.Task) bool {
	other := func(n *v1.Node) bool { return d.takesFrom(n, t) }
	return t.Status.Reason == v1.ReasonImagePull && t.Status.StartedAt.IsZero() && s.node == "" && len(t.Spec.Volumes()) == 0 && !d.outdated(t) &&
		d.home(s) == "" && slices.ContainsFunc(d.nodes, other)
}

// takesFrom reports whether a node could take a task from its current one.
func (w *observed) takesFrom(n *v1.Node, t *v1.Task) bool {
	if v1.DiskFaultOf(n).Reason != "" {
		return false
	}
	return n.Metadata.Name != t.Spec.Node && n.Status.State == v1.NodeReady && !n.Spec.Unschedulable && w.unfit[n.Metadata.Name] == ""
}

// otherNodeHasImage reports whether another node has the image of a task, and room for it.
func (w *observed) otherNodeHasImage(t *v1.Task) bool {
	return slices.ContainsFunc(w.nodes, func(n *v1.Node) bool {
		if !w.takesFrom(n, t) || !v1.HasImage(n, t) {
			return false
		}
		free, want := n.Status.Capacity, t.Spec.Resources.Reservations
		for _, x := range w.on(n.Metadata.Name) {
			if !x.Status.Phase.Terminal() {
				free = free.Minus(x.Spec.Resources.Reservations)
			}
		}
		return want.FitsInto(free)
	})
}

// retryOnOtherNode replaces a task whose image cannot be pulled by one that prefers another node.
func (d *planner) retryOnOtherNode(s slot, t *v1.Task) {
	tried := v1.TriedNodes(t)
	patience := pullRetryDelay << len(tried)
	if patience > maxPullRetryDelay && d.otherNodeHasImage(t) {
		patience = maxPullRetryDelay
	}
	if wait := patience - d.up.of(t, d.now); wait > 0 {
		d.explain(t, "another node is tried in %s if this one cannot fetch the image", wait.Round(time.Second))
		d.requeueAfter(min(wait, imagePollInterval))
		return
	}
	d.replace(s, happened("node %s could not fetch the image: %s", t.Spec.Node, t.Status.Message))
	if next := d.tasks[s]; next != t {
		d.event(true, "TaskReplaced", "%s is replaced: node %s cannot fetch its image, another one may have it", t.Metadata.Name, t.Spec.Node)
		tried = append(tried, t.Spec.Node)
		next.Metadata.Annotate(v1.AnnotationTriedNodes, strings.Join(tried[max(0, len(tried)-maxTriedNodes):], ","))
	}
}
