package host

import (
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Standby is what a node has to know about the standby of a volume, be it that node or the one with the data.
type Standby struct {
	// Node keeps the copy, and Turn identifies that decision. Both are those of status.standby.
	Node  string
	Turn  int64
	Every time.Duration
	// MaxLoss is set if writers need a lease.
	MaxLoss time.Duration
	// AwaitsLeases means that the spec asks for automatic failover, and the leader has yet to decide on it.
	AwaitsLeases bool
	// Here means that this node is the standby.
	Here bool
	// Set is the same text for the volumes that are written together, and so are copied at one instant, or "".
	Set string
	// Failover is the turn of the last move that went without the old node. Data from before it has to be kept.
	Failover int64
	// WriterTurn, Behind and Lost are what status.standby.writer says now.
	WriterTurn, Behind, Lost int64
	// Lease is the length of the leases that the standby grants under a delegation, and Delegation is what
	// status.standby.writer says now. Both are 0 unless writers need a lease.
	Lease      time.Duration
	Delegation int64
}

// StandbyState is what the standby of a volume, or the node with its data, has to report.
type StandbyState struct {
	Copy   v1.StandbyCopy
	Writer v1.StandbyWriter
	// Kept is the name under which the node has just put aside data from before a failover.
	Kept string
	// Again is when the state changes by the mere passing of time, or 0.
	Again time.Duration
}

// Steps of a standby that has no part in another move.
const (
	// MoveFollow keeps a whole copy up to date.
	MoveFollow MoveStep = "Follow"
	// MoveFailOver makes the copy ready to replace the data, once the writers' leases have expired. It renews them as
	// long as it is asked to, which MovePromote does not.
	MoveFailOver MoveStep = "FailOver"
	MovePromote  MoveStep = "Promote"
)
