//go:build !linux

package registry

// setReceiveBuffer has nothing to do in warrenctl, which limits no rate.
func setReceiveBuffer(uintptr, int) {}
