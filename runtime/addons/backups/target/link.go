package target

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// link is the way to a target. It counts and limits the bytes of all its connections.
type link struct {
	up, down meter
	timeout  time.Duration
}

func newLink(o Options) *link {
	return &link{
		up:      newMeter(o.BytesPerSecond, &o.Counters.Sent),
		down:    newMeter(o.BytesPerSecond, &o.Counters.Received),
		timeout: o.Timeout,
	}
}

// meter is one direction of a link.
type meter struct {
	limit *rate.Limiter
	total *atomic.Int64
}

func newMeter(bytesPerSecond int64, total *atomic.Int64) meter {
	const maxBurst = 256 << 10
	if bytesPerSecond <= 0 {
		return meter{rate.NewLimiter(rate.Inf, maxBurst), total}
	}
	burst := min(max(bytesPerSecond/10, 1<<10), maxBurst)
	return meter{rate.NewLimiter(rate.Limit(bytesPerSecond), int(burst)), total}
}

// portion returns as much of p as may pass at once.
func (m meter) portion(p []byte) []byte { return p[:min(len(p), m.limit.Burst())] }

// pass waits until a portion of n bytes may pass, and counts it.
func (m meter) pass(ctx context.Context, n int) error {
	if err := m.limit.WaitN(ctx, n); err != nil {
		<-ctx.Done() // the limiter gives up ahead of a deadline
		return ctx.Err()
	}
	m.total.Add(int64(n))
	return nil
}

// transfer has do read or write all of p, portion by portion.
func (m meter) transfer(ctx context.Context, p []byte, do func([]byte) (int, error)) (done int, err error) {
	for done < len(p) && err == nil {
		portion := m.portion(p[done:])
		if err := m.pass(ctx, len(portion)); err != nil {
			return done, err
		}
		var n int
		n, err = do(portion)
		done += n
	}
	return done, err
}

// meteredConn is a connection of a link.
type meteredConn struct {
	net.Conn
	link   *link
	open   context.Context
	cancel context.CancelFunc
}

func (l *link) metered(c net.Conn) net.Conn {
	open, cancel := context.WithCancel(context.Background())
	return &meteredConn{Conn: c, link: l, open: open, cancel: cancel}
}

func (c *meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(c.link.down.portion(p))
	if c.link.down.pass(c.open, n) != nil {
		return n, net.ErrClosed
	}
	return n, err
}

func (c *meteredConn) Write(p []byte) (int, error) {
	return c.link.up.transfer(c.open, p, c.Conn.Write)
}

func (c *meteredConn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// bytesPerTimeout is what the slowest link carries within the timeout: 35 kbit/s by default.
const bytesPerTimeout = 256 << 10

// watchdog ends a connection on which nothing moves, whether it is dead or idle.
type watchdog struct {
	conn    net.Conn
	timeout time.Duration

	mu         sync.Mutex
	unanswered int
}

// sending extends the deadline. What was sent may wait in the buffers of the kernel, a modem or a proxy, where its
// progress cannot be seen, so the answer gets the time that a slow link needs for it.
func (w *watchdog) sending(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	const maxBuffered = 4 << 20
	w.unanswered = min(w.unanswered+n, maxBuffered)
	w.extend()
}

func (w *watchdog) received(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n > 0 {
		w.unanswered = 0
		w.extend()
	}
}

func (w *watchdog) extend() {
	wait := w.timeout * time.Duration(1+w.unanswered/bytesPerTimeout)
	_ = w.conn.SetDeadline(time.Now().Add(wait)) // fails only if the connection is closed
}

// watchedConn takes every byte for a sign of life.
type watchedConn struct {
	net.Conn
	watchdog *watchdog
}

func (c watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.watchdog.received(n)
	return n, err
}

func (c watchedConn) Write(p []byte) (int, error) {
	c.watchdog.sending(len(p))
	return c.Conn.Write(p)
}
