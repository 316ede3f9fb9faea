package images

import "sync"

// arrivals tells when images arrive.
type arrivals struct {
	mu    sync.Mutex
	added chan struct{} // closed and replaced when some do
}

// Added returns a channel that is closed when images arrive other than by a pull. Get it before looking for an image, so that none is missed.
func (a *arrivals) Added() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.added == nil {
		a.added = make(chan struct{})
	}
	return a.added
}

func (a *arrivals) notifyAdded() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.added != nil {
		close(a.added)
		a.added = nil
	}
}
