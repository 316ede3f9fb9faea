package volumes

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// env is what all parts of a Store share. Work on a node that does not run has only the folders.
type env struct {
	folders
	log    logr.Logger
	notify func()
	warn   func(volume, reason, message string)

	views     views
	snapshots atomic.Pointer[Snapshots] // nil until the node can control its tasks
	warned    sync.Map                  // reasons why sizes are not enforced
}

// views has the node's volumes as of the last ReconcileVolumes.
type views struct {
	byID atomic.Pointer[map[string]host.Volume] // nil before the first
	told chans.Signal
}

func (s *views) set(all []host.Volume) {
	byID := make(map[string]host.Volume, len(all))
	for _, v := range all {
		byID[v.ID()] = v
	}
	s.byID.Store(&byID)
	s.told.Broadcast()
}

// firstViewTimeout is how long a question waits for a node that is starting.
const firstViewTimeout = 20 * time.Second

// awaitFirst returns when the node has been told which volumes it has.
func (s *views) awaitFirst() error {
	told := s.told.Next()
	if s.byID.Load() != nil {
		return nil
	}
	select {
	case <-told:
		return nil
	case <-time.After(firstViewTimeout):
		return host.ErrNotReady
	}
}

func (s *views) lookUp(id string) (v host.Volume, ok bool) {
	if byID := s.byID.Load(); byID != nil {
		v, ok = (*byID)[id]
	}
	return v, ok
}

// get returns a volume, or the zero value.
func (s *views) get(id string) host.Volume {
	v, _ := s.lookUp(id)
	return v
}

// isUnclaimed reports whether an ID is of none of this node's volumes. That cannot be said before the node has been
// told which those are.
func (s *views) isUnclaimed(id string) bool {
	isTold := s.byID.Load() != nil
	_, ok := s.lookUp(id)
	return isTold && !ok
}

// byVolume has a value for each ID of a volume, which is zero at first.
type byVolume[T any] struct {
	mu     sync.Mutex
	values map[string]*T
}

func (b *byVolume[T]) get(id string) *T {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.values[id] == nil {
		meta.SetEntry(&b.values, id, new(T))
	}
	return b.values[id]
}

// all returns the values that have been asked for.
func (b *byVolume[T]) all() map[string]*T {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.values)
}
