package system

import "errors"

// ErrLocked is the error of TryLock for a lock that somebody holds.
var ErrLocked = errors.New("in use by another command")
