package host

import "time"

// Rebooter reboots the machine in its reboot window. No call blocks, and changes trigger another run.
type Rebooter interface {
	RebootFacts() RebootFacts
	// RebootRefusal returns why the machine cannot reboot or might not come back, or "". It looks again if its answer is
	// older than maxAge. known is false before the first answer.
	RebootRefusal(maxAge time.Duration) (refusal string, known bool)
	// LockHolders returns the tasks whose update locks defer a reboot that has waited for some time.
	LockHolders(waited time.Duration) []string
	// EndLockWait undoes LockHolders.
	EndLockWait()
	// BeginReboot has the managers confirm the turn, takes all update locks, and reboots. It gives up if a task has been
	// quicker. A failure becomes a refusal.
	BeginReboot(waited time.Duration)
}

// RebootFacts are what a machine knows about its reboot.
type RebootFacts struct {
	// Boot identifies this boot.
	Boot string
	// File is when the operating system last asked for a reboot, as by touching /run/reboot-required, or else zero.
	File time.Time
	// Kernel is the release of the kernel that the next boot is likely to run. It is set with File, if it is known.
	Kernel string
	// Busy says what a reboot would interrupt, such as the package manager, or is "". It is as old as the refusal.
	Busy string
	// Begun is set from BeginReboot on, unless that gives up or fails. It does not outlast the process.
	Begun bool
	// Requested is set while a reboot that an administrator has asked for is deferred or under way.
	Requested bool
	// Stalled is set if the machine has accepted a reboot some time ago, and has not begun to shut down.
	Stalled bool
}

// RebootStalled describes RebootFacts.Stalled.
const RebootStalled = "the machine has accepted a reboot, but has not begun to shut down within a minute"
