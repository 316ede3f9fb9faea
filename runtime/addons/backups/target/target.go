// Package target stores named objects where backups are kept: in a directory, in an S3 bucket or on an SFTP server.
// It knows nothing of their content.
package target

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
)

// Target is a place for objects. It is safe for concurrent use, also by several machines.
// The targets of Open retry what may pass by itself, so callers need not.
type Target interface {
	// Put stores an object, or replaces it. Readers see all of it or nothing, and it is durable when Put returns.
	// After an error the object may or may not be there. Put does not keep data.
	// On FAT and on some SFTP servers, an interrupted replacement can lose the old object.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns length bytes from offset on, or with a length of All the rest.
	// It returns fewer only if the object ends before.
	Get(ctx context.Context, name string, offset, length int64) ([]byte, error)
	// List calls each once for every object at any depth below a folder, in no particular order, until it fails.
	// The folder is "" for all, and may end with a slash. One that does not exist is empty.
	// The function may use the target.
	List(ctx context.Context, folder string, each func(Object) error) error
	// Delete removes an object. It is no error if there is none.
	Delete(ctx context.Context, name string) error
	// Close ends the connections.
	Close() error
}

// All is the length with which Get reads to the end of an object.
const All = -1

// MaxSize is the most that one Put or Get carries, so that a foreign file cannot use up the memory.
const MaxSize = 256 << 20

// Object is an entry of a listing.
type Object struct {
	Name     string // as given to Put, with its folders
	Size     int64
	Modified time.Time // by the clock of the target, which may be wrong
	// Cold means that its storage class is an archive. Only Get tells whether it can be read: the class stays when the
	// provider restores a copy, and some servers read such a class like any other.
	Cold bool
}

// The kinds of errors, for errors.Is. ErrNotFound is only ever about an object: if the bucket or the disk is missing,
// the target is unreachable.
var (
	ErrNotFound    = errors.New("no such object")
	ErrDenied      = errors.New("access is denied")
	ErrFull        = errors.New("the target is full")
	ErrThrottled   = errors.New("the target is throttling requests")
	ErrUnreachable = errors.New("the target cannot be reached")
	ErrArchived    = errors.New("the data is in an archive storage class, such as GLACIER; have the provider restore it first")
)

// Counters count the use of a target. Bytes are those on the wire, with headers, encryption and retries.
type Counters struct {
	Sent, Received    atomic.Int64
	Requests, Retries atomic.Int64
}

// CheckName returns an error unless every kind of target can store an object of this name. A name has parts that are
// separated by slashes. They consist of a-z, 0-9 and "._-", and neither begin nor end with a dot. There are no capitals,
// because FAT ignores case. Listings leave out files with other names.
func CheckName(name string) error {
	for part := range strings.SplitSeq(name, "/") {
		if !isPart(part) {
			return fmt.Errorf("%q is not a valid name for an object", name)
		}
	}
	return nil
}

func isPart(part string) bool {
	if part == "" || len(part) > 255 || strings.Trim(part, ".") != part {
		return false
	}
	return strings.Trim(part, "abcdefghijklmnopqrstuvwxyz0123456789._-") == ""
}
