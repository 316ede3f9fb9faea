package scheduler

import (
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/nodesettings"
)

// hostPaths keeps a task from the nodes that would reject it. It comes before the filters about passing states, so
// that the causes of a pending task tell whether any node allows its paths.
var hostPaths = filter{
	cause: v1.CauseHostPath, remedy: waiting, detail: forbiddenHostPath, summarize: hostPathReasons,
	admits: func(t *v1.Task, n *nodeInfo) bool { return t.Spec.RefusedHostPath(n.node) == "" },
}

func forbiddenHostPath(t *v1.Task, n *nodeInfo) string {
	refused := t.Spec.RefusedHostPath(n.node)
	return fmt.Sprintf("does not allow hostPath %s; %s", refused, nodesettings.HostPathHint(n.name, refused))
}

// hostPathReasons names the paths for which nodes are out of the question.
func hostPathReasons(t *v1.Task, rejected []*nodeInfo) []v1.PendingReason {
	message := "node " + rejected[0].name + " " + forbiddenHostPath(t, rejected[0])
	if len(rejected) > 1 {
		var paths []string
		for _, n := range rejected {
			paths = append(paths, t.Spec.RefusedHostPath(n.node))
		}
		message = fmt.Sprintf("%d nodes do not allow hostPath %s; set allow-host-path for one of them: "+
			"warrenctl help settings", len(rejected), strings.Join(sortedSet(paths), " or "))
	}
	return []v1.PendingReason{{Cause: v1.CauseHostPath, Nodes: len(rejected), Message: message}}
}
