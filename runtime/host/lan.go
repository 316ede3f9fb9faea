package host

import v1 "warren.io/warren/apis/v1"

// LAN is a Network that can give attachments addresses of their own on local networks. Detach removes them.
type LAN interface {
	// AttachLAN replaces the addresses of an attachment. It takes and repairs them in the background, and calls changed
	// when their state may have changed. Setting the same again leaves them as they are.
	AttachLAN(id string, want []v1.LANInterface, changed func()) error
	// AdoptLAN continues what AttachLAN has begun in an earlier process, if it has.
	AdoptLAN(id string, want []v1.LANInterface, changed func()) error
	// DetachLAN removes the addresses of an attachment. None of them answers when it returns nil.
	DetachLAN(id string) error
	// LANState returns the present state. It reads memory only.
	LANState(id string) LANState
}

// LANState is the state of all addresses that an attachment has on local networks.
type LANState struct {
	// Pending means that no process should start yet: a link is missing, or an address may be in use.
	Pending bool
	// Problem says why an address does not work. It is empty during the first attempt.
	Problem string
}
