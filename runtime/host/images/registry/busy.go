package registry

import (
	"bytes"
	"io"
	"net/http"
	"sync"
	"time"

	"warren.io/warren/runtime/internal/delay"
)

// The pause after 429 Too Many Requests without Retry-After, which doubles while that goes on.
const (
	minBusyPause = 250 * time.Millisecond
	maxBusyPause = 2 * time.Minute
)

// busyPatience is the longest pause of a registry that a request sits out, instead of failing.
const busyPatience = 3 * time.Second

// maxBusyBody limits the explanation that is kept of a refusal.
const maxBusyBody = 4096

// polite leaves a server alone that has said it is busy. containerd repeats such a request at once, and each task on the node has its
// own pull. During the pause they get the server's last answer again, so that they fail for the right reason.
type polite struct {
	next     http.RoundTripper
	patience time.Duration

	mu     sync.Mutex
	pauses map[string]pause // by host
}

type pause struct {
	until    time.Time
	refusals int // in a row
	answer   http.Response
	body     []byte
}

func newPolite(next http.RoundTripper, patience time.Duration) *polite {
	return &polite{next: next, patience: patience, pauses: map[string]pause{}}
}

// RoundTrip implements http.RoundTripper.
func (t *polite) RoundTrip(r *http.Request) (*http.Response, error) {
	for {
		t.mu.Lock()
		p := t.pauses[r.URL.Host]
		t.mu.Unlock()
		left := time.Until(p.until)
		if left <= 0 {
			break
		}
		if left > t.patience || !delay.Sleep(r.Context(), left) {
			if r.Body != nil {
				_ = r.Body.Close()
			}
			return p.answerTo(r), nil
		}
	}
	answer, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	return t.note(r, answer), nil
}

// note begins a pause if an answer asks for one.
func (t *polite) note(r *http.Request, answer *http.Response) *http.Response {
	wait := delay.RetryAfter(answer.Header)
	busy := answer.StatusCode == http.StatusTooManyRequests || answer.StatusCode == http.StatusServiceUnavailable && wait > 0
	var body []byte
	if busy {
		body, _ = io.ReadAll(io.LimitReader(answer.Body, maxBusyBody))
		_ = answer.Body.Close()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	was := t.pauses[r.URL.Host]
	if !busy {
		if answer.StatusCode < http.StatusBadRequest && time.Now().After(was.until) { // or it was asked before the pause
			delete(t.pauses, r.URL.Host)
		}
		return answer
	}
	if wait == 0 {
		wait = delay.JitteredBackoff(was.refusals+1, minBusyPause, maxBusyPause)
	}
	p := pause{until: time.Now().Add(max(wait, time.Until(was.until))), refusals: was.refusals + 1, body: body,
		answer: http.Response{Status: answer.Status, StatusCode: answer.StatusCode, Header: answer.Header}}
	t.pauses[r.URL.Host] = p
	return p.answerTo(r)
}

func (p pause) answerTo(r *http.Request) *http.Response {
	answer := p.answer
	answer.Request, answer.Header = r, answer.Header.Clone()
	answer.Body, answer.ContentLength = io.NopCloser(bytes.NewReader(p.body)), int64(len(p.body))
	return &answer
}

// CloseIdleConnections is called by http.Client.
func (t *polite) CloseIdleConnections() { (&http.Client{Transport: t.next}).CloseIdleConnections() }
