package netif

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// InScratchNamespace runs f in a new network namespace, which disappears with all that f has made there.
func InScratchNamespace(f func()) error {
	return onThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("unshare network namespace: %w", err)
		}
		f()
		return nil
	})
}
