package network

import (
	"net/netip"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// neighbour is what this node knows of another one beyond the VIPs.
type neighbour struct {
	subnet   netip.Prefix
	silent   bool
	blocked  bool // its firewall drops forwarded connections to tasks
	reported bool // it has described its tasks
	tasks    []host.TaskReport
}

func blocks(s *v1.NodeStatus, traffic v1.Traffic) bool {
	return slices.ContainsFunc(s.Blocked, func(b v1.Blockage) bool { return b.Traffic == traffic })
}

// neighbours returns the nodes of which anything is known, by name.
func (c ServiceProxy) neighbours(tx *control.Tx, own map[string]localTask) map[string]neighbour {
	nodes := control.List[v1.Node](tx)
	reports := c.exchangeReports(tx, nodes, own)
	// A blockage may concern only connections from outside the cluster. If all nodes have such a firewall and avoided
	// each other, each would be left with its own tasks.
	self, isMember := control.Get[v1.Node](tx, c.Node)
	blockedHere := isMember && blocks(&self.Status, v1.TrafficTasks)
	all := map[string]neighbour{}
	for _, n := range nodes {
		name := n.Metadata.Name
		report, reported := reports[name]
		if !reported {
			report.Blocked = blocks(&n.Status, v1.TrafficTasks)
		}
		report.Blocked = report.Blocked && !blockedHere
		if reported || report.Blocked {
			subnet, _ := netip.ParsePrefix(n.Status.Subnet)
			all[name] = neighbour{subnet: subnet, blocked: report.Blocked, reported: reported, tasks: report.Tasks}
		}
	}
	if c.Mesh == nil {
		return all
	}
	for _, p := range c.Mesh.Mesh().Peers {
		if p.Silent {
			n := all[p.Name]
			n.silent = true
			all[p.Name] = n
		}
	}
	return all
}

func (c ServiceProxy) exchangeReports(
	tx *control.Tx, nodes []*v1.Node, own map[string]localTask,
) map[string]host.NodeReport {
	cluster, hasCluster := control.Get[v1.Cluster](tx, v1.ClusterName)
	self, isMember := control.Get[v1.Node](tx, c.Node)
	if c.Neighbours == nil || !hasCluster || !isMember {
		return nil
	}
	var others []host.Neighbour
	for _, n := range nodes {
		address := v1.MeshAddress(cluster.Spec.TaskNetwork, n.Status.Subnet)
		if n.Metadata.Name == c.Node || !address.IsValid() {
			continue
		}
		// A node without tunnels to the managers may still reach its own site, so the mesh decides.
		doubtful := blocks(&self.Status, v1.TrafficTunnels) || blocks(&n.Status, v1.TrafficTunnels)
		others = append(others, host.Neighbour{Name: n.Metadata.Name, Address: address, Doubtful: doubtful})
	}
	return c.Neighbours.ExchangeReports(reportOf(self, own), others)
}

// reportOf returns the report of this node, or nil while its tasks are unknown.
func reportOf(self *v1.Node, tasks map[string]localTask) *host.NodeReport {
	if tasks == nil {
		return nil
	}
	report := &host.NodeReport{Blocked: blocks(&self.Status, v1.TrafficTasks)}
	for _, name := range meta.SortedKeys(tasks) {
		t := tasks[name]
		_, isJob := v1.JobOfService(t.service)
		address, _ := netip.ParseAddr(t.address)
		if t.service == "" || isJob || !address.Is4() {
			continue
		}
		replica := host.ReplicaOf(t.service, t.slot).Hash()
		report.Tasks = append(report.Tasks, host.TaskReport{Replica: replica, Address: address, Ready: t.ready})
	}
	return report
}

// inSlotOf returns the reported tasks in the slot of a backend.
// An address outside the node's subnet does not count, as it does not for the leader.
func (n neighbour) inSlotOf(service string, b v1.Backend) (tasks []host.TaskReport) {
	replica := host.ReplicaOf(service, b.Slot).Hash()
	for _, t := range n.tasks {
		if t.Replica == replica && n.subnet.Contains(t.Address) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// find returns the reported task that stands for a backend: itself, or its successor if only that is left.
func (n neighbour) find(service string, b v1.Backend) (best host.TaskReport, found bool) {
	for _, t := range n.inSlotOf(service, b) {
		if t.Address.String() == b.Address {
			return t, true
		}
		if !found || t.Ready && !best.Ready {
			best, found = t, true
		}
	}
	return best, found
}

// locate returns the present address of a backend, and false if it has none and another replica has its old one.
func (n neighbour) locate(service string, b v1.Backend) (address string, ok bool) {
	if !n.reported {
		return b.Address, true
	}
	if t, found := n.find(service, b); found {
		return t.Address.String(), true
	}
	listed, _ := netip.ParseAddr(b.Address)
	reused := slices.ContainsFunc(n.tasks, func(t host.TaskReport) bool { return t.Address == listed })
	return b.Address, !reused
}

func (n neighbour) rank(service string, b v1.Backend) rank {
	if n.silent {
		return rankAbsent
	}
	if n.reported {
		t, found := n.find(service, b)
		if !found {
			return rankAbsent
		}
		if !t.Ready {
			return rankUnready
		}
	}
	if n.blocked && !n.usesHostNetwork(b) {
		return rankBlocked
	}
	return rankServing
}

// usesHostNetwork reports whether a task has the address of the node's bridge. Connections to it are not forwarded.
func (n neighbour) usesHostNetwork(b v1.Backend) bool {
	return b.Address == n.subnet.Addr().Next().String()
}
