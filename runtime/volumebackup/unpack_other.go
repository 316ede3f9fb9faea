//go:build !linux

package volumebackup

import "errors"

// Unpack works only on Linux.
func Unpack(string, func(Sink) error) error {
	return errors.New("owners and attributes can be restored only on Linux; extract to a tar archive instead")
}
