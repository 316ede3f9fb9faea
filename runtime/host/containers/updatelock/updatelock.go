// Package updatelock is the node's side of the lock with which a program defers its stop. Both sides create the same
// name in a directory, so the kernel decides who is first.
package updatelock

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

// marker is the target of the link with which the node takes the lock, and by which it knows the lock after its own
// restart. It lies in no directory, so that even a program that omits O_EXCL gets an error.
const marker = "taken/by-warren"

// retryInterval applies when inotify is used up.
const retryInterval = 200 * time.Millisecond

var name = path.Base(v1.UpdateLockPath)

// Claimant is what wants to stop the program.
type Claimant int

// The claimants.
const (
	Leader Claimant = iota
	Reboot
	Restore
	claimants
)

// Claim is what a claimant wants of a lock. The highest one counts.
type Claim int

// The claims.
const (
	None  Claim = iota
	Watch       // only report whether the program holds it
	Take        // take it as soon as it is free
)

// Lock is the lock of one process. Without a claim it does nothing, however often the program uses it.
type Lock struct {
	onChange func()

	mu     sync.Mutex
	dir    int // -1 after Close
	claims [claimants]Claim
	state  v1.LockState
	events *os.File // nil unless the directory is watched
	retry  *time.Timer
}

// New returns the lock in an open directory, which it owns from now on. onChange is called when State has changed.
func New(dir int, onChange func()) *Lock { return &Lock{dir: dir, onChange: onChange} }

// Set replaces the claim of a claimant, and returns the resulting state.
func (l *Lock) Set(by Claimant, claim Claim) v1.LockState {
	l.mu.Lock()
	l.claims[by] = claim
	l.mu.Unlock()
	return l.update()
}

// State says who has the lock. It is empty if nobody has, and while there is no claim.
func (l *Lock) State() v1.LockState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

// Close leaves the lock as it is: a program that is stopping must not begin more work.
func (l *Lock) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unwatch()
	_ = unix.Close(l.dir)
	l.dir = -1
}

func (l *Lock) update() v1.LockState {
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

func (l *Lock) apply(claim Claim) v1.LockState {
	if claim != Take && l.owner() == v1.LockTaken {
		_ = unix.Unlinkat(l.dir, name, 0)
	}
	if claim == None {
		l.unwatch()
		return ""
	}
	l.watch() // before the look, so that no release is missed
	if claim == Watch {
		return l.owner()
	}
	if unix.Symlinkat(marker, l.dir, name) == nil || l.owner() == v1.LockTaken {
		return v1.LockTaken
	}
	return v1.LockHeld
}

func (l *Lock) owner() v1.LockState {
	target := make([]byte, len(marker)+1)
	switch n, err := unix.Readlinkat(l.dir, name, target); {
	case errors.Is(err, unix.ENOENT):
		return ""
	case err == nil && string(target[:n]) == marker:
		return v1.LockTaken
	}
	return v1.LockHeld
}

func (l *Lock) watch() {
	if l.events != nil {
		return
	}
	l.unwatch()
	events, err := eventsOf(l.dir)
	if err != nil {
		l.retry = time.AfterFunc(retryInterval, func() { l.update() })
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

func (l *Lock) unwatch() {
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
