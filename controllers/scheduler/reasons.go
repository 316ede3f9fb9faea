package scheduler

import (
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// detailed is how many nodes are explained one by one.
const detailed = 10

// explainEach explains for each node why it rejects a task.
func explainEach(tx *control.Tx, t *v1.Task, places []*nodeInfo) {
	if !tx.Explaining() {
		return
	}
	for i, p := range places {
		if i == detailed {
			tx.Explain(t, "and %d more nodes", len(places)-detailed)
			return
		}
		if f := refusedBy(t, p); f >= 0 {
			tx.Explain(t, "node %s %s", p.name, filters[f].detail(t, p))
		}
	}
}

func otherNode(t *v1.Task, _ *nodeInfo) string {
	return fmt.Sprintf("is not %s, to which the task belongs", v1.RequiredNode(t))
}

func notReady(_ *v1.Task, p *nodeInfo) string {
	if !p.node.Metadata.Deleted.IsZero() {
		return "is being removed"
	}
	return "is " + strings.ToLower(string(p.node.Status.State))
}

func otherPlatform(t *v1.Task, p *nodeInfo) string {
	return fmt.Sprintf("is %s/%s, and the image is made for %s", p.node.Status.OS, p.node.Status.Arch, strings.Join(t.Spec.Platforms, ", "))
}

func lacks(what string, asked, free, all any) string {
	return fmt.Sprintf("lacks %s: %v is requested, %v of %v is free", what, asked, free, all)
}

// size formats a size, which is negative on an overcommitted node.
func size(b meta.Bytes) string { return v1.Size(max(b, 0)) }
