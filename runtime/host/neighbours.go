package host

import (
	"hash/crc32"
	"net/netip"
)

// Neighbours lets nodes tell each other about their tasks while no manager does.
type Neighbours interface {
	// ExchangeReports replaces the other nodes, and the report that they get; nil means that it is not known yet.
	// It returns their reports by name. There are none while this node is connected to the managers.
	ExchangeReports(own *NodeReport, others []Neighbour) map[string]NodeReport
}

// Neighbour is another node.
type Neighbour struct {
	Name    string
	Address netip.Addr // in the mesh
	// Doubtful makes the mesh test the path once, instead of waiting until requests are lost on it.
	Doubtful bool
}

// NodeReport says which connections a node can serve.
type NodeReport struct {
	Blocked bool // its firewall drops forwarded connections to tasks
	Tasks   []TaskReport
}

// TaskReport describes a task that has an address.
type TaskReport struct {
	Replica uint32 // see Replica.Hash
	Address netip.Addr
	Ready   bool
}

// Hash returns the short form of a replica that nodes send each other.
func (r Replica) Hash() uint32 { return crc32.ChecksumIEEE([]byte(r)) }
