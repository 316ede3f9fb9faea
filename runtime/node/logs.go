package node

import "warren.io/warren/runtime/internal/logs/finder"

func (n *node) logFinder() finder.Finder {
	self := func() string { return n.id.Name }
	return finder.Finder{Store: n.apiStore, Nodes: &n.hosts, Self: self, IsWorker: n.id.IsWorker}
}
