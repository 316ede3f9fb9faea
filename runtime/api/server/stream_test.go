package server

import (
	"net/http/httptest"
	"testing"
	"time"
)

// deadlineRecorder is a client whose connection has had another request before.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time // for writes
	atFirst  *time.Time
}

// SetWriteDeadline is for http.ResponseController.
func (r *deadlineRecorder) SetWriteDeadline(t time.Time) error { r.deadline = t; return nil }

// Write notes the deadline of the first one.
func (r *deadlineRecorder) Write(p []byte) (int, error) {
	if r.atFirst == nil {
		at := r.deadline
		r.atFirst = &at
	}
	return r.ResponseRecorder.Write(p)
}

// TestStreamAfterAnAnswer: the time to read an earlier answer does not end a watch on the same connection.
func TestStreamAfterAnAnswer(t *testing.T) {
	r := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
	writeJSON(r, 200, "an earlier answer")
	r.atFirst = nil
	s := &httpStream{calls: interceptors{life: &lifetime{stopping: t.Context()}}, w: r, kind: "text/plain", queue: 1}
	err := s.run(t.Context(), func(put *sendQueue[[]byte]) error { return put.put(t.Context(), []byte("a line"), time.Minute) })
	if err != nil || r.atFirst == nil || !r.atFirst.IsZero() {
		t.Errorf("the first line has to be read until %v; %v", r.atFirst, err)
	}
}
