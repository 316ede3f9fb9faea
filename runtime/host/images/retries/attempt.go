package retries

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/host/images/room"
)

// Attempt is one try to get an image. It ends with Succeed or one of the methods for failures.
type Attempt struct {
	ledger     *Ledger
	repository string
	// The lock of the ledger guards the rest.
	image string   // its key, or "" while the digest is not known
	blobs []string // the keys of those that it has fetched or found
}

type attemptKey struct{}

// Begin begins an attempt. It is charged with what Fetch downloads in the context that it returns.
func (l *Ledger) Begin(ctx context.Context, name string) (context.Context, *Attempt) {
	a := &Attempt{ledger: l, repository: Repository(name)}
	return context.WithValue(ctx, attemptKey{}, a), a
}

func (a *Attempt) keyOf(d digest.Digest) string { return a.repository + "@" + d.String() }

// Admit says which image it is. It returns an *Error if that has failed, and nothing suggests that it would work now.
// claim is asked for the room that the image is known to need.
func (a *Attempt) Admit(image digest.Digest, claim func(room.Size) error) error {
	l := a.ledger
	l.mu.Lock()
	a.image = a.keyOf(image)
	var f failure
	if known := l.entries.Images[a.image]; known != nil {
		f = *known
	}
	l.mu.Unlock()
	if f.Need != (room.Size{}) {
		if err := claim(f.Need); err != nil {
			return &Error{cause: err, attempt: a, isRemembered: true}
		}
	}
	if !hasPassed(f.Pause, f.At) {
		return &Error{cause: errors.New(f.Message), attempt: a, isRemembered: true}
	}
	return nil
}

// Succeed forgets the failures of the image, and what its blobs have cost. Some of its layers may have come earlier.
func (a *Attempt) Succeed(layers ...digest.Digest) {
	l := a.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	isStored := l.entries.Images[a.image] != nil
	delete(l.entries.Images, a.image)
	for _, d := range layers {
		a.blobs = append(a.blobs, a.keyOf(d))
	}
	for _, key := range a.blobs {
		isStored = isStored || l.entries.Blobs[key] != nil && l.entries.Blobs[key].saved > 0
		delete(l.entries.Blobs, key)
	}
	if isStored {
		l.save()
	}
}

// Fail records what the attempt has cost. It returns the cause, or an *Error if a blob may not be downloaded again.
func (a *Attempt) Fail(cause error) error {
	if spent, ok := errors.AsType[spentError](cause); ok {
		return a.record(errors.New(cause.Error()), func(f *failure) { f.At, f.Pause = spent.at, day })
	}
	l := a.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	isUnsaved := func(key string) bool { b := l.entries.Blobs[key]; return b != nil && b.Spent > b.saved }
	if slices.ContainsFunc(a.blobs, isUnsaved) {
		l.save()
	}
	return cause
}

// FailToUnpack records that the image is here and cannot be unpacked.
func (a *Attempt) FailToUnpack(cause error) error {
	return a.record(errors.New(cause.Error()), (*failure).countUnpack)
}

// FailToFit records that the image needs more room than there is. hasWritten is set if only writing it has shown that.
func (a *Attempt) FailToFit(cause error, need room.Size, hasWritten bool) error {
	return a.record(cause, func(f *failure) {
		if f.Need = need; hasWritten {
			f.countUnpack()
		}
	})
}

// countUnpack sets the pause. The second try follows at once, and a day has eight.
func (f *failure) countUnpack() {
	const first, most = 10 * time.Second, 8
	if f.Unpacks++; f.Unpacks > 1 {
		f.Pause = min(first<<(2*min(f.Unpacks-2, most)), day)
	}
}

// shortPause is a pause that users need not be told about.
const shortPause = 2 * time.Minute

func (a *Attempt) record(cause error, change func(*failure)) error {
	l := a.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	f := &failure{At: time.Now()}
	if last := l.entries.Images[a.image]; last != nil {
		f.Unpacks, f.Askers = last.Unpacks, last.Askers
	}
	change(f)
	if f.Pause > shortPause {
		cause = fmt.Errorf("%w; the next try is after %s, or with warrenctl restart or image pull", cause,
			f.At.Add(f.Pause).UTC().Format("2006-01-02 15:04 MST"))
	}
	f.Message = cause.Error()
	if a.image != "" {
		l.entries.Images[a.image] = f
	}
	l.save()
	return &Error{cause: cause, attempt: a}
}

// Error is a failure that trying again soon does not mend.
type Error struct {
	cause        error
	attempt      *Attempt
	isRemembered bool
}

// Error implements error.
func (e *Error) Error() string { return e.cause.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.cause }

// IsRemembered reports whether it is the failure of an earlier attempt, and this one has cost nothing.
func (e *Error) IsRemembered() bool { return e.isRemembered }

// maxAskers is more than a node has services with one image.
const maxAskers = 64

// Override reports whether the image is to be tried again at once for a task. asker names the version of its service,
// which only a restart or a change renews. A version that comes after the failure gets one try.
func (e *Error) Override(asker string, isFirstTry bool) bool {
	a, l := e.attempt, e.attempt.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.entries.Images[a.image]
	if f == nil || asker == "" || slices.Contains(f.Askers, asker) {
		return false
	}
	f.Askers = append(f.Askers[max(len(f.Askers)+1-maxAskers, 0):], asker)
	if !e.isRemembered || !isFirstTry {
		l.save()
		return false
	}
	l.forget(a.repository)
	return true
}
