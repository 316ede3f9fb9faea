package scheduler

import v1 "warren.io/warren/apis/v1"

// sharedNetwork keeps tasks that share a namespace on one node.
var sharedNetwork = filter{"network", hasSharedNetwork, "1 node is not the one where it shares a namespace with another service",
	"%d nodes are not the one where it shares a namespace with another service", func(t *v1.Task, _ *nodeInfo) string {
		return "is not " + t.Metadata.Annotations[v1.AnnotationSharedNetworkNode] + ", where it shares a namespace with another service"
	}}

func hasSharedNetwork(t *v1.Task, p *nodeInfo) bool {
	only := t.Metadata.Annotations[v1.AnnotationSharedNetworkNode]
	return only == "" || only == p.name
}
