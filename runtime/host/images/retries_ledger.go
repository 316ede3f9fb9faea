package images

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store/durable"
)

// This file bounds what it costs to try an image again and again. It remembers how much of each blob was
// downloaded in vain, and why an image has failed. Neither another task nor a restart of the node starts that over.

const (
	day = 24 * time.Hour
	// failureLifetime is how long the failure of an image is remembered that nobody tries any more.
	failureLifetime = 30 * day
)

// retryLedger has the failures of a node. Its file exists only while there are any.
type retryLedger struct {
	path string // "" keeps it in memory
	log  logr.Logger

	mu      sync.Mutex
	entries entries
	hasFile bool
}

// entries is the content of the file. Its keys are REPOSITORY@DIGEST.
type entries struct {
	Blobs  map[string]*account `json:"blobs"`
	Images map[string]*failure `json:"images"`
}

// account is what was downloaded of a blob for images that have not arrived.
type account struct {
	Spent int64     `json:"spent"`
	At    time.Time `json:"at"` // of the last byte
	saved int64     // how much of Spent the file has
}

// failure is the last one of an image.
type failure struct {
	Message string        `json:"message,omitempty"`
	At      time.Time     `json:"at"`
	Pause   time.Duration `json:"pause,omitempty"` // from At until the next try
	Need    diskSize      `json:"need,omitzero"`   // if it did not fit
	Unpacks int           `json:"unpacks,omitempty"`
	// Askers have heard of it, and cannot override it any more.
	Askers []string `json:"askers,omitempty"`
}

// openRetryLedger reads a ledger. A damaged file counts as an empty one.
func openRetryLedger(path string, log logr.Logger) *retryLedger {
	l := &retryLedger{path: path, log: log, entries: entries{map[string]*account{}, map[string]*failure{}}}
	data, err := os.ReadFile(path)
	l.hasFile = err == nil
	var stored entries
	if json.Unmarshal(data, &stored) == nil {
		maps.Copy(l.entries.Blobs, stored.Blobs)
		maps.Copy(l.entries.Images, stored.Images)
		l.prune()
	}
	for _, a := range l.entries.Blobs {
		a.saved = a.Spent
	}
	return l
}

// Forget is for a user who asks for an image: everything of its repository may be tried again at once.
func (l *retryLedger) Forget(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(repositoryOfName(name))
}

func (l *retryLedger) forget(repository string) {
	prefix := repository + "@"
	maps.DeleteFunc(l.entries.Blobs, func(key string, _ *account) bool { return strings.HasPrefix(key, prefix) })
	for key, f := range l.entries.Images {
		if strings.HasPrefix(key, prefix) {
			*f = failure{At: f.At, Askers: f.Askers}
		}
	}
	if l.hasFile {
		l.save()
	}
}

// repositoryOfName returns the name of an image without its tag and digest.
func repositoryOfName(name string) string {
	if named, err := reference.ParseNormalizedNamed(name); err == nil {
		return named.Name()
	}
	return name
}

// hasPassed reports whether a duration has passed since a time. A clock that is not set yet, as after a reboot without
// a battery, ends nothing. One that was far ahead does not prolong anything without end.
func hasPassed(d time.Duration, since time.Time) bool {
	now := time.Now()
	return d == 0 || now.Sub(since) >= d || since.Sub(now) > day && meta.IsClockSet(now)
}

func (l *retryLedger) prune() {
	maps.DeleteFunc(l.entries.Blobs, func(_ string, a *account) bool { return a == nil || hasPassed(day, a.At) })
	maps.DeleteFunc(l.entries.Images, func(_ string, f *failure) bool { return f == nil || hasPassed(failureLifetime, f.At) })
}

// save writes the file. If it cannot, the limits hold until the node restarts. The caller holds the lock.
func (l *retryLedger) save() {
	l.prune()
	for _, a := range l.entries.Blobs {
		a.saved = a.Spent
	}
	if l.path == "" {
		return
	}
	if err := l.write(); err != nil {
		l.log.Error(err, "cannot record the failed downloads of images")
	}
}

func (l *retryLedger) write() error {
	if l.hasFile = len(l.entries.Blobs)+len(l.entries.Images) > 0; !l.hasFile {
		if err := os.Remove(l.path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	data, err := json.Marshal(l.entries)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(l.path), 0o711); err != nil {
		return err
	}
	return durable.Write(l.path, data)
}
