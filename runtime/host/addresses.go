package host

import (
	"net/netip"
	"strconv"
)

// Addresses decides which addresses the tasks of this node get.
type Addresses interface {
	// SetClaims replaces the claims of all tasks. It is called before they are started, and never waits for the disk.
	SetClaims(all []AddressClaim)
}

// AddressClaim is the claim of a task to an address of its own.
type AddressClaim struct {
	Task    string
	Replica Replica    // "" for the task of a job, to which no node routes
	Address netip.Addr // that it has, or had last; zero for a new task
	// Attached means that the task has the address now.
	Attached bool
}

// Replica identifies a slot of a service. The tasks that follow each other in it may get each other's connections.
type Replica string

// ReplicaOf returns the Replica of a slot.
func ReplicaOf(service string, slot int) Replica { return Replica(service + "/" + strconv.Itoa(slot)) }
