package nodeops

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/api/audit"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/store"
)

// This file records who changed what through a manager, and reads the records of all managers as one.

// AuditLog is the record of this manager, which leads to those of the others.
type AuditLog struct {
	Log logr.Logger
	// Others returns the APIs of the other managers by name.
	Others func() map[string]func() (*client.Store, error)

	own atomic.Pointer[audit.Log]
}

// Open opens the record in a directory. lost is called for each change that cannot be written.
func (l *AuditLog) Open(dir string, lost func()) {
	l.own.Store(audit.Open(dir, l.Log.WithName("audit"), lost))
}

// Close writes what is left.
func (l *AuditLog) Close() error {
	if own := l.own.Swap(nil); own != nil {
		return own.Close()
	}
	return nil
}

// Append records a change.
func (l *AuditLog) Append(c why.UserChange) {
	if own := l.own.Load(); own != nil {
		own.Append(audit.Entry{Time: c.At.UTC(), Author: c.Author, Revision: int64(c.Revision), Verb: c.Verb, Key: c.Key.String(), Fields: c.Fields})
	}
}

// AppendCall records a call of the API.
func (l *AuditLog) AppendCall(c rpc.Change) {
	if own := l.own.Load(); own != nil {
		own.Append(audit.Entry(c))
	}
}

type emitFunc = func(rpc.Change) error

// ReadOwn emits what was changed through this manager.
func (l *AuditLog) ReadOwn(ctx context.Context, q rpc.AuditQuery, emit emitFunc) error {
	own := l.own.Load()
	if own == nil {
		return store.ErrUnavailable
	}
	return own.Read(ctx, audit.Query(q), func(e audit.Entry) error { return emit(rpc.Change(e)) })
}

// Read emits what was changed through any manager, in the order of the changes, or with q.Follow as they come. A manager that cannot be
// asked is left out.
func (l *AuditLog) Read(ctx context.Context, q rpc.AuditQuery, emit emitFunc) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others := l.Others()
	if !q.Follow {
		return l.merge(ctx, q, others, emit)
	}
	var mu sync.Mutex
	locked := func(c rpc.Change) error {
		mu.Lock()
		defer mu.Unlock()
		return emit(c)
	}
	var work sync.WaitGroup
	for name, dial := range others {
		work.Go(func() { l.readOther(ctx, name, dial, q, locked) })
	}
	err := l.ReadOwn(ctx, q, locked)
	cancel()
	work.Wait()
	return err
}

func (l *AuditLog) readOther(ctx context.Context, name string, dial func() (*client.Store, error), q rpc.AuditQuery, emit emitFunc) {
	s, err := dial()
	if err == nil {
		err = s.Audit(client.WithNode(ctx, name), rpc.AuditQuery(q), func(c rpc.Change) error { return emit(rpc.Change(c)) })
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		l.Log.Info("cannot read what was changed through another manager", "manager", name, "cause", err.Error())
	}
}

// merge emits the changes of all managers in order.
func (l *AuditLog) merge(ctx context.Context, q rpc.AuditQuery, others map[string]func() (*client.Store, error), emit emitFunc) error {
	var failed error
	logs := []*auditCursor{newAuditCursor(ctx, func(emit emitFunc) { failed = l.ReadOwn(ctx, q, emit) })}
	for name, dial := range others {
		logs = append(logs, newAuditCursor(ctx, func(emit emitFunc) { l.readOther(ctx, name, dial, q, emit) }))
	}
	var tail []rpc.Change
	for {
		var first *auditCursor
		for _, c := range logs {
			if c.ok && (first == nil || c.before(first)) {
				first = c
			}
		}
		switch {
		case first == nil:
			for _, c := range tail {
				if err := emit(c); err != nil {
					return err
				}
			}
			return failed
		case q.Tail > 0:
			if tail = append(tail, first.head); len(tail) > q.Tail {
				tail = tail[1:]
			}
		default:
			if err := emit(first.head); err != nil {
				return err
			}
		}
		first.next()
	}
}

// auditCursor stands at the next change of one manager.
type auditCursor struct {
	rest chan rpc.Change
	head rpc.Change
	ok   bool
	at   int64 // the revision of head, or if that is unknown, of the change before
}

func newAuditCursor(ctx context.Context, read func(emitFunc)) *auditCursor {
	c := &auditCursor{rest: make(chan rpc.Change)}
	go func() {
		defer close(c.rest)
		read(func(change rpc.Change) error {
			if !chans.Send(ctx, c.rest, change) {
				return ctx.Err()
			}
			return nil
		})
	}()
	c.next()
	return c
}

// before uses the clocks only for calls, which share a revision with the commit before them.
func (c *auditCursor) before(other *auditCursor) bool {
	return c.at < other.at || c.at == other.at && c.head.Time.Before(other.head.Time)
}

func (c *auditCursor) next() {
	c.head, c.ok = <-c.rest
	c.at = max(c.at, c.head.Revision)
}
