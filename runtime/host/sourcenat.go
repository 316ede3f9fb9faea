package host

import "net/netip"

// SourceNAT is an Isolation that also gives connections the virtual IP of their service as the source.
type SourceNAT interface {
	// SetLocalServices replaces the services of this node's tasks, by address. The next SetLocalTasks applies them, so
	// that a task's first connection does not depend on the leader.
	SetLocalServices(services map[netip.Addr]string)
}
