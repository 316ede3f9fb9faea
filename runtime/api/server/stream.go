package server

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"warren.io/warren/runtime/store"
)

// httpStream is a streamed HTTP answer. Nothing is sent before the first line, so that an earlier error still gets its status; a later one becomes
// the last line.
type httpStream struct {
	calls  interceptors
	w      http.ResponseWriter
	kind   string // content type
	asLine func(error) []byte
	queue  int
	began  bool
}

// run sends the lines that produce puts. It waits for the sender, since nothing may be written after an HTTP handler has returned.
func (t *httpStream) run(ctx context.Context, produce func(put *sendQueue[[]byte]) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if conn, ok := ctx.Value(connKey{}).(*sniffedConn); ok {
		conn.hasStreamed.Store(true)
	}
	out := http.NewResponseController(t.w)
	_ = out.SetWriteDeadline(time.Time{}) // that of an earlier answer on this connection
	box := newSendQueue(ctx, t.queue, func(next []byte, more <-chan []byte) error { return t.send(out, next, more) })
	err := t.calls.endOf(box.finish(ctx, produce(box)), "HTTP")
	if cause := context.Cause(ctx); errors.Is(cause, store.ErrForbidden) { // produce may only know that it was canceled
		err = cause
	}
	cancel()
	_ = out.SetWriteDeadline(time.Now().Add(flushTimeout)) // releases a sender that is stuck
	<-box.ended
	if err != nil && t.began {
		_, _ = t.w.Write(t.asLine(err))
		return nil
	}
	return err
}

func (t *httpStream) send(out *http.ResponseController, next []byte, more <-chan []byte) error {
	if !t.began {
		t.began = true
		t.w.Header().Set("Content-Type", t.kind)
	}
	for ok := true; ok; {
		if _, err := t.w.Write(next); err != nil {
			return err
		}
		select {
		case next, ok = <-more:
		default:
			ok = false
		}
	}
	return out.Flush()
}

// httpBatch is one line of a watch over HTTP: a commit, or the error that ends the watch.
type httpBatch struct {
	Revision store.Revision `json:"revision,omitempty"`
	Changes  []httpChange   `json:"changes,omitempty"`
	Error    string         `json:"error,omitempty"`
}

type httpChange struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Object any    `json:"object"` // a meta.Object or its JSON; null if deleted
}

// watch writes one JSON line per commit. The first line comes at once: a bare revision with the parameter after, else all objects.
func (s jsonReads) watch(w http.ResponseWriter, r *http.Request, f filter) error {
	after, err := parseNumber(r.URL.Query().Get("after"), "after", -1)
	if err != nil {
		return err
	}
	first := httpBatch{Revision: after}
	if after < 0 {
		all, rev, err := s.listDocuments(r.Context(), f)
		if err != nil {
			return err
		}
		after, first = rev, listBatch(all, rev)
	}
	ctx, done := s.calls.life.with(r.Context())
	defer done()
	t := &httpStream{calls: s.calls, w: w, kind: "application/x-ndjson", queue: watchQueue, asLine: func(err error) []byte { return jsonLine(httpBatch{Error: err.Error()}) }}
	return t.run(r.Context(), func(box *sendQueue[[]byte]) error {
		if err := box.put(ctx, jsonLine(first), s.objects.patience); err != nil {
			return err
		}
		view, err := s.objects.viewFor(ctx, f)
		if err != nil {
			return err
		}
		return follow(ctx, view, f.watch(), after, func(b store.Batch) error {
			if f.declared != "" {
				b = unwrapBatch(b)
			}
			return box.put(ctx, jsonLine(changeBatch(b)), s.objects.patience)
		})
	})
}

func listBatch(all []store.RawObject, rev store.Revision) httpBatch {
	b := httpBatch{Revision: rev}
	for _, o := range all {
		b.Changes = append(b.Changes, httpChange{o.Key.Kind, o.Key.Name, json.RawMessage(o.JSON)})
	}
	return b
}

func changeBatch(b store.Batch) httpBatch {
	out := httpBatch{Revision: b.Revision}
	for _, c := range b.Changes {
		out.Changes = append(out.Changes, httpChange{c.Key.Kind, c.Key.Name, c.Object})
	}
	return out
}

func jsonLine(b httpBatch) []byte {
	data, err := json.Marshal(b)
	if err != nil {
		data, _ = json.Marshal(httpBatch{Error: err.Error()})
	}
	return append(data, '\n')
}
