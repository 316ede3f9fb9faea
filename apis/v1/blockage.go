package v1

import (
	"strings"

	"warren.io/warren/apis/meta"
)

// Blockage is traffic of a node that does not get through.
type Blockage struct {
	// Traffic is Tasks, Outbound, Names, Images, Tunnels, API, Ingress or Port.
	Traffic Traffic `json:"traffic"`
	// Message says what is blocked, and by what if that is known.
	Message string `json:"message"`
	// Remedy is a command for the node, or else a comment that says what to do.
	Remedy string `json:"remedy,omitempty"`
	// Service publishes the port, if the traffic is Port.
	Service string `json:"service,omitempty"`
}

// Traffic is a kind of traffic that a node needs.
type Traffic string

// The values of Traffic.
const (
	TrafficTasks    Traffic = "Tasks"    // between tasks, and from published ports to them
	TrafficOutbound Traffic = "Outbound" // from tasks to other networks
	TrafficNames    Traffic = "Names"    // DNS queries of tasks
	TrafficImages   Traffic = "Images"   // between nodes, inside the tunnels
	TrafficTunnels  Traffic = "Tunnels"  // UDP between nodes
	TrafficAPI      Traffic = "API"      // to the port of a manager
	TrafficIngress  Traffic = "Ingress"  // to the ports of the ingress
	TrafficPort     Traffic = "Port"     // to a published port that another program holds
)

// ConditionBlocked of a Node is True while its status lists blockages.
const ConditionBlocked = "Blocked"

// BlockedCondition returns ConditionBlocked as it follows from the status of a node, and whether that is a change. A node on which nothing
// was ever blocked has no such condition.
func BlockedCondition(n *Node) (is meta.Condition, changed bool) {
	was := n.Status.Conditions.Find(ConditionBlocked)
	if len(n.Status.Blocked) == 0 {
		return meta.Condition{Type: ConditionBlocked, Status: meta.False, Reason: "Open", Message: "nothing is known to be blocked"}, was.Status == meta.True
	}
	var messages []string
	for _, b := range n.Status.Blocked {
		messages = append(messages, b.Message)
	}
	is = meta.Condition{Type: ConditionBlocked, Status: meta.True, Reason: string(n.Status.Blocked[0].Traffic), Message: strings.Join(messages, "; ")}
	return is, was.Status != is.Status || was.Reason != is.Reason || was.Message != is.Message
}
