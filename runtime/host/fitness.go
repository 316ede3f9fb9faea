package host

// Fitness is what a node has found wrong with its machine. The zero value is nothing.
type Fitness struct {
	// Unfit says why no task can start.
	Unfit string
	// HostNetworkOnly says why only tasks in the network of the node can start.
	HostNetworkOnly string
	// Problems keep no task from starting.
	Problems []string
}
