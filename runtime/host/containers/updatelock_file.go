package containers

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
)

// This file is the node's side of the lock with which a program defers its stop. Both sides create the same
// name in a directory, so the kernel decides who is first.

// lockMarker is the target of the link with which the node takes the lock, and by which it knows the lock after its own
// restart. It lies in no directory, so that even a program that omits O_EXCL gets an error.
const lockMarker = "taken/by-warren"

// lockRetryInterval applies when inotify is used up.
const lockRetryInterval = 200 * time.Millisecond

var lockName = path.Base(v1.UpdateLockPath)

// lockClaimant is what wants to stop the program.
type lockClaimant int

// The claimants.
const (
	byLeader lockClaimant = iota
	byReboot
	byRestore
	claimants
)

// lockClaim is what a claimant wants of a lock. The highest one counts.
type lockClaim int

// The claims.
const (
	noClaim   lockClaim = iota
	watchLock           // only report whether the program holds it
	takeLock            // take it as soon as it is free
)

// updateLock is the lock of one process. Without a claim it does nothing, however often the program uses it.
type updateLock struct {
	onChange func()

	mu     sync.Mutex
	dir    int // -1 after Close
	claims [claimants]lockClaim
	state  v1.LockState
	events *os.File // nil unless the directory is watched
	retry  *time.Timer
}

// newUpdateLock returns the lock in an open directory, which it owns from now on. onChange is called when State has changed.
func newUpdateLock(dir int, onChange func()) *updateLock {
	return &updateLock{dir: dir, onChange: onChange}
}

// Set replaces the claim of a claimant, and returns the resulting state.
func (l *updateLock) Set(by lockClaimant, claim lockClaim) v1.LockState {
	l.mu.Lock()
	l.claims[by] = claim
	l.mu.Unlock()
	return l.update()
}

// State says who has the lock. It is empty if nobody has, and while there is no claim.
func (l *updateLock) State() v1.LockState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// Close leaves the lock as it is: a program that is stopping must not begin more work.
func (l *updateLock) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unwatch()
	_ = unix.Close(l.dir)
	l.dir = -1
}

func (l *updateLock) update() v1.LockState {
	l.mu.Lock()
	was := l.state
	if l.dir >= 0 {
		l.state = l.apply(slices.Max(l.claims[:]))
	}
	is := l.state
	l.mu.Unlock()
	if is != was {
		l.onChange()
	}
	return is
}

func (l *updateLock) apply(claim lockClaim) v1.LockState {
	if claim != takeLock && l.owner() == v1.LockTaken {
		_ = unix.Unlinkat(l.dir, lockName, 0)
	}
	if claim == noClaim {
		l.unwatch()
		return ""
	}
	l.watch() // before the look, so that no release is missed
	if claim == watchLock {
		return l.owner()
	}
	if unix.Symlinkat(lockMarker, l.dir, lockName) == nil || l.owner() == v1.LockTaken {
		return v1.LockTaken
	}
	return v1.LockHeld
}

func (l *updateLock) owner() v1.LockState {
	target := make([]byte, len(lockMarker)+1)
	switch n, err := unix.Readlinkat(l.dir, lockName, target); {
	case errors.Is(err, unix.ENOENT):
		return ""
	case err == nil && string(target[:n]) == lockMarker:
		return v1.LockTaken
	}
	return v1.LockHeld
}

func (l *updateLock) watch() {
	if l.events != nil {
		return
	}
	l.unwatch()
	events, err := eventsOf(l.dir)
	if err != nil {
		l.retry = time.AfterFunc(lockRetryInterval, func() { l.update() })
		return
	}
	l.events = events
	go func() {
		for buffer := make([]byte, 4096); ; l.update() {
			if _, err := events.Read(buffer); err != nil {
				return
			}
		}
	}()
}

func (l *updateLock) unwatch() {
	if l.events != nil {
		_ = l.events.Close()
	}
	if l.retry != nil {
		l.retry.Stop()
	}
	l.events, l.retry = nil, nil
}

func eventsOf(dir int) (*os.File, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	const mask = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE
	if _, err := unix.InotifyAddWatch(fd, fmt.Sprintf("/proc/self/fd/%d", dir), mask); err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "inotify"), nil
}
