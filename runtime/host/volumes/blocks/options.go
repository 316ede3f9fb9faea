package blocks

import (
	"context"
	"errors"
	"time"
)

// Block is a block that differs from the base.
type Block struct {
	Number int64 // within its file
	Hash   Hash
	Data   []byte // valid until the sink returns

	file, inode uint64
}

// Sink takes changed blocks, one at a time, and never while writers are frozen.
// Each block of the new index is in the base or has gone to the sink.
// The sink may also get blocks that are overwritten before the capture ends.
type Sink func(Block) error

// Options say what a capture compares a tree with, and where the difference goes.
type Options struct {
	Key  Key
	Base *Index // what the sink has; nil for nothing
	Sink Sink
	// MaxPause bounds the time for which writers are frozen. The default is DefaultMaxPause.
	MaxPause time.Duration
	// Urgent says that stopped tasks are waiting for the capture, which then does not yield the disk.
	Urgent bool
	// Progress, if set, is called from time to time. It must not block.
	Progress func(Stats)
	// Overhead counts towards ErrTooLarge.
	Overhead Overhead

	live    bool                    // one pass without a freeze, whose result is not consistent
	partial []*Entry                // files of an interrupted round, which the sink has besides the base
	dropped func(file uint64) error // the sink will not need a file
	limit   int64                   // of the index's memory at the sink; 0 for none
	// frequent says that the next capture follows soon, and should not have to read any large file whole.
	frequent bool
	scrubbed period // whose groups are compared although they seem unchanged
}

// Overhead is the memory that a sink needs, in bytes.
type Overhead struct{ PerFile, PerBlock int64 }

type period struct{ start, end time.Time }

// Tree is a directory to capture.
type Tree struct {
	Dir string
	// Freeze calls work while nothing writes to the tree, and returns how long writers had to wait.
	// It may call work again. If it is nil, the tree has no writers.
	Freeze func(ctx context.Context, work func(context.Context) error) (time.Duration, error)
	// Scratch is a directory for nameless temporary files, on the same file system. The default is Dir's parent.
	Scratch string
	// Reserve, if set, returns an error if there is no room for n more bytes in Scratch.
	Reserve func(n int64) error
	// Pauses, if set, remembers the pauses of earlier captures.
	Pauses *Pauses
	// Tracker, if set, remembers which blocks have changed since earlier captures.
	Tracker *Tracker
}

// Source captures a tree, as Tree.Capture does.
type Source func(context.Context, Options) (Result, error)

// Result is the outcome of a capture.
type Result struct {
	Index *Index
	// Changed is false if Index differs from the base in nothing but stamps.
	Changed bool
	// At is a time at which the tree was as Index describes it.
	At time.Time
	Stats
}

// Stats is what a capture has found and done.
type Stats struct {
	Files int           // of any type
	Bytes int64         // in regular files, including holes
	Read  int64         // bytes, in all passes
	Sent  int64         // bytes that went to the sink
	Pause time.Duration // for which writers were frozen
	// Damaged is the path of a file on this machine that the scrub has found changed behind its times, or "".
	Damaged string
	// Vanished is a path of the base that is gone although nobody has removed it, or "".
	Vanished string

	visited int // entries, by all walks
}

// ErrTooLarge is returned for a tree whose index would take more than an eighth of the machine's memory.
var ErrTooLarge = errors.New("the volume has too many files or too much data for the node's memory")
