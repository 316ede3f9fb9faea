package v1

// Overlap is a network of a machine that shares addresses with the task network or the service network.
type Overlap struct {
	// Network is the network of the machine, like 10.1.5.0/24.
	Network string `json:"network"`
	// Message says where it was seen, and what it overlaps.
	Message string `json:"message"`
}
