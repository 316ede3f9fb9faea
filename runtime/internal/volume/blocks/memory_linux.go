package blocks

import (
	"time"

	"golang.org/x/sys/unix"
)

// Memory is what a Replica remembers from one round to the next, so that a round costs what has changed.
// The zero value is ready for use.
type Memory struct {
	digest Hash
	index  *Index

	// left are the notes after the last round. Until nextWalk, the tree is taken to be as they say.
	left     notes
	nextWalk time.Time
	// exact is the fingerprint of the last index. That of the tree differs if its file system has rounded a time.
	exact Hash

	scrubbed time.Time
	full     fullRound
}

// The most of its time that a replica spends looking for foreign changes, and fetching what it has no room for.
const walkShare, fullShare = 200, 50

// vouchesFor reports whether a round can do without a walk of the tree.
func (m *Memory) vouchesFor(n notes) bool { return n == m.left && time.Now().Before(m.nextWalk) }

// fullRound is a round that has failed for lack of space.
type fullRound struct {
	err   error
	free  int64 // when it began
	retry time.Time
}

// wouldRecur reports whether another round is likely to fail in the same way.
func (r fullRound) wouldRecur(free int64) bool {
	return time.Now().Before(r.retry) && free <= r.free+r.free/16
}

func freeSpace(dir string) int64 {
	var disk unix.Statfs_t
	_ = unix.Statfs(dir, &disk) // the round reports that
	return int64(disk.Bfree) * disk.Bsize
}
