package v1

import (
	"path"
	"time"

	"warren.io/warren/apis/meta"
)

// UpdateLockPath is the file or directory that a program creates while it must not be stopped.
const UpdateLockPath = "/run/updates/lock"

// ReasonUpdateLock is the reason of the condition Updated while an update waits for the lock of a task.
const ReasonUpdateLock = "UpdateLock"

// UpdateLock lets a program defer its stop.
type UpdateLock struct {
	// Timeout is how long an update, a move or a reboot waits for the lock of a task. Default 1h.
	Timeout *meta.Duration `json:"timeout,omitempty"`
}

// StopRequest asks the node of a task to take its update lock.
type StopRequest struct {
	// Deadline is when the task is stopped even if it holds the lock, by the clock of the leader.
	Deadline time.Time `json:"deadline,omitzero"`
	// Remaining is set instead while the window for updates is closed: it is what is left of the timeout.
	Remaining meta.Duration `json:"remaining,omitempty"`
}

// LockState says who has the update lock of a task.
type LockState string

// The values of LockState.
const (
	LockHeld  LockState = "Held"  // by the program, which is at work
	LockTaken LockState = "Taken" // by the node, so that the program begins no more work
)

func (l *UpdateLock) setDefaults() {
	if l != nil && l.Timeout == nil {
		l.Timeout = duration(time.Hour)
	}
}

func (t *TaskTemplate) checkUpdateLock(p *meta.Problems, at string) {
	if t.UpdateLock == nil {
		return
	}
	checkDuration(p, at+".updateLock.timeout", t.UpdateLock.Timeout, 0)
	for i := range t.Mounts {
		if target := t.Mounts[i].Target(); target == UpdateLockPath || target == path.Dir(UpdateLockPath) {
			p.Add(at+".mounts"+index(i)+".path", "%s is taken by updateLock; choose another path", target)
		}
	}
}
