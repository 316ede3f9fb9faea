package proxy

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/internal/chans"
)

const (
	accessLogLines = 2000
	maxLoggedBytes = 200 // of a text that the client chooses
)

// accessLog has the latest requests of an Ingress.
type accessLog struct {
	id string // tells its cursors from those of an earlier process

	mu      sync.Mutex
	entries [accessLogLines]logEntry
	total   int
	grown   chans.Signal
}

type logEntry struct {
	at   time.Time
	text string
}

// logQuery selects lines of an access log.
type logQuery struct {
	Ingress, After string
	Since          time.Time
	Tail           int  // negative for all
	Wait           bool // for a line that follows After
}

// logPage is the reply to a logQuery.
type logPage struct {
	Lines          []string
	Cursor, Notice string
}

func newAccessLog() *accessLog { return &accessLog{id: rand.Text()} }

// logAccess leaves out the query, the headers and the names of failed logins, since these may hold secrets.
func (x *exchange) logAccess() {
	p, task := x.passage, "-"
	if p.log == nil {
		return
	}
	if x.backend != nil {
		task = x.backend.address
	}
	short := func(text string) string { return text[:min(len(text), maxLoggedBytes)] }
	p.log.add(fmt.Sprintf("client=%s user=%q method=%q host=%q path=%q status=%d duration=%s service=%s task=%s",
		p.client, short(p.user), short(x.in.Method), short(x.in.Host), short(x.in.URL.EscapedPath()),
		x.status, time.Since(x.began).Round(time.Microsecond), x.route.service, task))
}

func (l *accessLog) add(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[l.total%accessLogLines] = logEntry{time.Now(), text}
	l.total++
	l.grown.Broadcast()
}

// read also returns a channel that the next line closes.
func (l *accessLog) read(q *logQuery) (*logPage, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	page, first := &logPage{Cursor: l.id + strconv.Itoa(l.total)}, max(0, l.total-accessLogLines)
	if number, ok := strings.CutPrefix(q.After, l.id); ok {
		next, _ := strconv.Atoi(number)
		if next < first {
			page.Notice = fmt.Sprintf("%d requests were overwritten before they could be read", first-next)
		}
		first = max(first, next)
	}
	if q.Tail >= 0 {
		first = max(first, l.total-q.Tail)
	}
	for i := first; i < l.total; i++ {
		if e := l.entries[i%accessLogLines]; !e.at.Before(q.Since) {
			page.Lines = append(page.Lines, e.at.UTC().Format("2006-01-02T15:04:05.000Z ")+e.text)
		}
	}
	return page, l.grown.Next()
}

// readLog returns nil if the Ingress has no access log.
func (s *server) readLog(q *logQuery) *logPage {
	l := s.table.Load().logs[q.Ingress]
	if l == nil {
		return nil
	}
	page, grown := l.read(q)
	if q.Wait && len(page.Lines) == 0 {
		select {
		case <-grown:
			page, _ = l.read(q)
		case <-time.After(callTimeout / 2):
		}
	}
	return page
}

// ReadAccessLog sends the access log of the Ingress that a request names, from the process in a run directory.
func ReadAccessLog(ctx context.Context, dir string, r *rpc.NodeLogRequest, send func(*rpc.NodeLogResponse) error) error {
	q := &logQuery{Ingress: r.GetIngress(), After: r.GetAfter(), Since: time.Unix(0, r.GetSince()), Tail: -1}
	if r.Tail != nil {
		q.Tail = int(r.GetTail())
	}
	if r.GetMaxAge() > 0 {
		q.Since = time.Now().Add(-time.Duration(r.GetMaxAge()))
	}
	for daemon.Running(dir, ProcessName) {
		reply, err := call(ctx, dir, ProcessName, message{Op: opLog, Query: q})
		if err != nil {
			return err
		}
		page := reply.Page
		if page == nil {
			break
		}
		err = send(&rpc.NodeLogResponse{Lines: page.Lines, Cursor: page.Cursor, Notice: page.Notice})
		if err != nil || !r.GetFollow() {
			return err
		}
		q = &logQuery{Ingress: q.Ingress, After: page.Cursor, Tail: -1, Wait: true}
	}
	return rpc.Invalid("the node has no access log of ingress %s, which must select it and set accessLog", q.Ingress)
}
