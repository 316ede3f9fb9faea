//go:build e2e

package secondday

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/e2e/testbed"
)

// client writes rows to an app through its published port and its Ingress, and knows which rows each replica must have. Their keys count up.
type client struct {
	http    *http.Client
	port    *target
	door    atomic.Pointer[target] // nil until the app has an Ingress
	service string
	busy    atomic.Bool // it writes faster while a step is about its app
	// hold keeps requests back while it is locked.
	hold sync.RWMutex

	mu     sync.Mutex
	next   int // the key of the next request
	newest int // the key of the last acknowledged row
	slots  map[int]*ledger
	acked  map[int]time.Time // when each row was acknowledged
	serves bool              // the last request to the published port has succeeded
	since  time.Time         // when serves last changed
}

// target is where rows are sent.
type target struct{ url, host string }

// ledger is what one replica must have.
type ledger struct {
	present, absent []int
	// from is the key of the first request after the data was last replaced. An earlier one may have gone to the old data.
	from int
}

// contents is what is known about a copy of the data: it has these rows, may have others, and has none from the key until on.
type contents struct {
	rows  []int
	until int
}

func httpFrom(h *testbed.Host) *http.Client {
	return &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DialContext: h.Dial, DisableKeepAlives: true}}
}

func startClient(t *testing.T, from *testbed.Host, a *app) *client {
	c := &client{http: httpFrom(from), service: a.service(), next: 1, since: time.Now()}
	c.port = &target{url: fmt.Sprintf("http://%s:%d/rows", from.Address.Addr(), a.port)}
	c.slots = map[int]*ledger{}
	c.acked = map[int]time.Time{}
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for i := 0; t.Context().Err() == nil; i++ {
			if <-tick.C; c.busy.Load() || i%20 == 0 {
				_ = c.write(t.Context()) // many steps interrupt the service
			}
			if door := c.door.Load(); door != nil && c.busy.Load() && i%2 == 0 {
				_ = c.writeTo(t.Context(), door)
			}
		}
	})
	t.Cleanup(running.Wait)
	return c
}

func (c *client) useDoor(address netip.Addr, host string) {
	c.door.Store(&target{fmt.Sprintf("http://%s/rows", address), host})
}

// write adds one row through the published port.
func (c *client) write(ctx context.Context) error {
	began := time.Now()
	err := c.writeTo(ctx, c.port)
	outlastedGap := err == nil && time.Since(began) >= alertDelay
	c.mu.Lock()
	defer c.mu.Unlock()
	if serves := err == nil; serves != c.serves || outlastedGap {
		c.serves, c.since = serves, time.Now()
	}
	return err
}

// expectGap records that all tasks are about to stop. A request may outlast a gap that is long enough to be posted.
func (c *client) expectGap() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.since = time.Now()
}

// availability returns whether requests succeed, and for how long that has been so.
func (c *client) availability() (serves bool, length time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.serves, time.Since(c.since)
}

func (c *client) writeTo(ctx context.Context, to *target) error {
	c.hold.RLock()
	defer c.hold.RUnlock()
	c.mu.Lock()
	key := c.next
	c.next++
	c.mu.Unlock()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, to.url+"?key="+strconv.Itoa(key), nil)
	if err != nil {
		return err
	}
	req.Host = to.host
	r, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body) // the header is the acknowledgement
	var slot, count int
	numbers := strings.TrimPrefix(strings.TrimPrefix(r.Header.Get("Task"), c.service), renamedSuffix)
	if _, err := fmt.Sscanf(numbers, "-%d-%d", &slot, &count); err != nil {
		return fmt.Errorf("%s from task %q: %s", r.Status, r.Header.Get("Task"), body)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.ledger(slot); key >= l.from {
		l.present = append(l.present, key)
	}
	c.acked[key] = time.Now()
	c.newest = max(c.newest, key)
	return nil
}

func (c *client) ledger(slot int) *ledger {
	if c.slots[slot] == nil {
		c.slots[slot] = &ledger{}
	}
	return c.slots[slot]
}

// expected returns what a replica must have from now on.
func (c *client) expected(slot int) ledger {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := *c.ledger(slot)
	l.present = slices.Clone(l.present)
	return l
}

// progress returns the key of the next request and that of the last acknowledged row.
func (c *client) progress() (next, newest int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.next, c.newest
}

// copied returns the contents of a copy of a replica's data that f makes.
func (c *client) copied(slot int, f func()) contents {
	rows := c.expected(slot).present
	f()
	until, _ := c.progress()
	return contents{rows, until}
}

// replaced records that f replaces the data of a replica. Only this and mayLose let a step discard rows.
func (c *client) replaced(slot int, with contents, f func()) {
	before := c.expected(slot)
	newer := slices.DeleteFunc(slices.Concat(before.absent, before.present), func(key int) bool { return key < with.until })
	f()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots[slot] = &ledger{present: slices.Clone(with.rows), absent: newer, from: c.next}
}

// mayLose records a failover to a copy of some time. Requests from the key until on have not reached the old data.
// Rows that a restore has brought back must stay, however old the copy is.
func (c *client) mayLose(slot int, copied time.Time, until int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.ledger(slot)
	l.present = slices.DeleteFunc(l.present, func(key int) bool { return l.from <= key && key < until && c.acked[key].After(copied) })
}

// compare returns an error unless the keys of a replica's rows are as expected.
func (l ledger) compare(keys []string) error {
	has := map[string]bool{}
	for _, key := range keys {
		has[key] = true
	}
	lost := slices.DeleteFunc(slices.Clone(l.present), func(key int) bool { return has[strconv.Itoa(key)] })
	if len(lost) > 0 {
		return fmt.Errorf("has lost %d of %d acknowledged rows, from %d to %d", len(lost), len(l.present), lost[0], lost[len(lost)-1])
	}
	if i := slices.IndexFunc(l.absent, func(key int) bool { return has[strconv.Itoa(key)] }); i >= 0 {
		return fmt.Errorf("has row %d, although its data was replaced by data without it", l.absent[i])
	}
	return nil
}
