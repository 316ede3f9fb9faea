package proc

import (
	"errors"
	"fmt"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// This file lifts RLIMIT_MEMLOCK for a moment. Before Linux 5.11, the BPF maps and programs of all of root's
// processes count against that limit, which is often 64 KiB.

var lifting sync.Mutex

// WithoutMemlockLimit calls load with the highest limit that this process may have, and restores the limit afterwards. No child
// process starts meanwhile, since a shim would pass the limit on to its tasks. So load must not start one.
func WithoutMemlockLimit(load func() error) error {
	lifting.Lock()
	defer lifting.Unlock()
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &old); err != nil {
		return fmt.Errorf("read RLIMIT_MEMLOCK: %w", err)
	}
	err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: unix.RLIM_INFINITY, Max: unix.RLIM_INFINITY})
	if err != nil { // that takes CAP_SYS_RESOURCE
		err = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: old.Max, Max: old.Max})
	}
	if err != nil {
		return fmt.Errorf("raise RLIMIT_MEMLOCK: %w", err)
	}
	err = load()
	return errors.Join(err, unix.Setrlimit(unix.RLIMIT_MEMLOCK, &old))
}
