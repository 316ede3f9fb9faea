package registry

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// Link is the way to registries. The nodes of a cluster share it: those that download at the same time divide its rate.
type Link struct {
	limits   atomic.Pointer[limits]
	closed   atomic.Pointer[[]netip.Prefix]
	onChange func()

	mu     sync.Mutex
	active int  // answers that are being received
	busy   bool // as others see it
	timer  *time.Timer
}

type limits struct {
	rate   int64 // 0: no limit
	limit  *rate.Limiter
	window Window
}

// NewLink returns a Link. onChange is called when Downloading returns something else than before; it may be nil.
func NewLink(bytesPerSecond int64, w Window, onChange func()) *Link {
	l := &Link{onChange: onChange}
	l.SetLimits(bytesPerSecond, w)
	return l
}

// SetLimits replaces the rate and the window, also for downloads that are under way. It undoes ShareRate.
func (l *Link) SetLimits(bytesPerSecond int64, w Window) {
	next := &limits{rate: bytesPerSecond, window: w}
	if next.rate > 0 {
		next.limit = rate.NewLimiter(rate.Limit(next.rate), int(min(max(next.rate/4, 4<<10), 256<<10)))
	}
	l.limits.Store(next)
	l.count(0)
}

// ShareRate implements host.Downloads.
func (l *Link) ShareRate(machines int) {
	if now := l.limits.Load(); now.limit != nil {
		now.limit.SetLimit(rate.Limit(float64(now.rate) / float64(max(machines, 1))))
	}
}

// SetClosedRanges implements host.Downloads.
func (l *Link) SetClosedRanges(ranges []netip.Prefix) { l.closed.Store(&ranges) }

func (l *Link) closedRanges() []netip.Prefix { return *cmp.Or(l.closed.Load(), new([]netip.Prefix)) }

// Downloading implements host.Downloads. Other nodes are to hear of long downloads, not of each request.
func (l *Link) Downloading() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.busy
}

// beginsAfter and endsAfter are how long something must be received, or nothing, before others hear of it.
const (
	beginsAfter = 500 * time.Millisecond
	endsAfter   = 3 * time.Second
)

// count counts the answers that are being received.
func (l *Link) count(more int) {
	if l.onChange == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.active += more
	is := l.active > 0 && l.limits.Load().limit != nil
	if l.timer != nil && is == l.busy {
		l.timer.Stop()
		l.timer = nil
	}
	if l.timer != nil || is == l.busy {
		return
	}
	wait := beginsAfter
	if !is {
		wait = endsAfter
	}
	var t *time.Timer
	t = time.AfterFunc(wait, func() {
		l.mu.Lock()
		due := l.timer == t
		if due {
			l.busy, l.timer = is, nil
		}
		l.mu.Unlock()
		if due {
			l.onChange()
		}
	})
	l.timer = t
}

// transport returns a transport whose answers arrive within the window, and at the permitted rate all together.
func (l *Link) transport(t *screen) http.RoundTripper {
	return withMeter(linkTransport{t, l})
}

type linkTransport struct {
	*screen
	link *Link
}

// RoundTrip implements http.RoundTripper.
func (t linkTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := t.link.limits.Load().window.check(time.Now()); err != nil {
		return nil, err
	}
	answer, err := t.screen.RoundTrip(r)
	if err == nil {
		t.link.count(1)
		answer.Body = &linkBody{ReadCloser: answer.Body, ctx: r.Context(), link: t.link}
	}
	return answer, err
}

type linkBody struct {
	io.ReadCloser
	ctx     context.Context //nolint:containedctx // of the request, since Read has no context of its own
	link    *Link
	checked time.Time // the window
	close   sync.Once
}

// Read implements io.Reader.
func (b *linkBody) Read(p []byte) (int, error) {
	if now := time.Now(); now.Sub(b.checked).Abs() > time.Second {
		b.checked = now
		if err := b.link.limits.Load().window.check(now); err != nil {
			return 0, err
		}
	}
	limit := b.link.limits.Load().limit
	if limit == nil {
		return b.ReadCloser.Read(p)
	}
	n, err := b.ReadCloser.Read(p[:min(len(p), limit.Burst())])
	if n > 0 {
		if waited := limit.WaitN(b.ctx, n); err == nil {
			err = waited
		}
	}
	return n, err
}

// Close implements io.Closer.
func (b *linkBody) Close() error {
	b.close.Do(func() { b.link.count(-1) })
	return b.ReadCloser.Close()
}
