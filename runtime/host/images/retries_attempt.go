package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/opencontainers/go-digest"
)

// pullAttempt is one try to get an image. It ends with Succeed or one of the methods for failures.
type pullAttempt struct {
	ledger     *retryLedger
	repository string
	// The lock of the ledger guards the rest.
	image string   // its key, or "" while the digest is not known
	blobs []string // the keys of those that it has fetched or found
}

type attemptKey struct{}

// Begin begins an attempt. It is charged with what Fetch downloads in the context that it returns.
func (l *retryLedger) Begin(ctx context.Context, name string) (context.Context, *pullAttempt) {
	a := &pullAttempt{ledger: l, repository: repositoryOfName(name)}
	return context.WithValue(ctx, attemptKey{}, a), a
}

func (a *pullAttempt) keyOf(d digest.Digest) string { return a.repository + "@" + d.String() }

// Admit says which image it is. It returns an *Error if that has failed, and nothing suggests that it would work now.
// claim is asked for the room that the image is known to need.
func (a *pullAttempt) Admit(image digest.Digest, claim func(diskSize) error) error {
	l := a.ledger
	l.mu.Lock()
	a.image = a.keyOf(image)
	var f failure
	if known := l.entries.Images[a.image]; known != nil {
		f = *known
	}
	l.mu.Unlock()
	if f.Need != (diskSize{}) {
		if err := claim(f.Need); err != nil {
			return &RetryError{cause: err, attempt: a, isRemembered: true}
		}
	}
	if !hasPassed(f.Pause, f.At) {
		return &RetryError{cause: errors.New(f.Message), attempt: a, isRemembered: true}
	}
	return nil
}

// Succeed forgets the failures of the image, and what its blobs have cost. Some of its layers may have come earlier.
func (a *pullAttempt) Succeed(layers ...digest.Digest) {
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
func (a *pullAttempt) Fail(cause error) error {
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
func (a *pullAttempt) FailToUnpack(cause error) error {
	return a.record(errors.New(cause.Error()), (*failure).countUnpack)
}

// FailToFit records that the image needs more room than there is. hasWritten is set if only writing it has shown that.
func (a *pullAttempt) FailToFit(cause error, need diskSize, hasWritten bool) error {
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

func (a *pullAttempt) record(cause error, change func(*failure)) error {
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
	return &RetryError{cause: cause, attempt: a}
}

// RetryError is a failure that trying again soon does not mend.
type RetryError struct {
	cause        error
	attempt      *pullAttempt
	isRemembered bool
}

// Error implements error.
func (e *RetryError) Error() string { return e.cause.Error() }

// Unwrap returns the cause.
func (e *RetryError) Unwrap() error { return e.cause }

// IsRemembered reports whether it is the failure of an earlier attempt, and this one has cost nothing.
func (e *RetryError) IsRemembered() bool { return e.isRemembered }

// maxAskers is more than a node has services with one image.
const maxAskers = 64

// Override reports whether the image is to be tried again at once for a task. asker names the version of its service,
// which only a restart or a change renews. A version that comes after the failure gets one try.
func (e *RetryError) Override(asker string, isFirstTry bool) bool {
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
