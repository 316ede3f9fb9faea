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

// walkShare: a replica looks for foreign changes in at most this part of its time.
const walkShare = 200

// vouchesFor reports whether a round can do without a walk of the tree.
func (m *Memory) vouchesFor(n notes) bool {
	return n == m.left && n.Tree == m.exact && time.Now().Before(m.nextWalk)
}

// fullRound is a round that has failed for lack of space.
type fullRound struct {
	err   error
	free  int64 // when it began
	wait  time.Duration
	retry time.Time
}

// next returns the record of another such round. The wait doubles, so that a brief shortage delays little.
func (r fullRound) next(err error, free int64, took time.Duration) fullRound {
	wait := min(2*max(r.wait, took), time.Hour)
	return fullRound{err, free, wait, time.Now().Add(wait)}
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
