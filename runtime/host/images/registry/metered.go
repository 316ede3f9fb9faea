package registry

import (
	"context"
	"errors"
	"io"
	"net/http"
)

// This file counts the content of images as it crosses the link. Only there do the bytes show that containerd
// discards when a server ignores a range.

// Charge counts bytes that have come, and returns how many more may.
type Charge func(bytes int) (left int64)

type chargeKey struct{}

// WithCharge returns a context whose requests are charged.
func WithCharge(ctx context.Context, charge Charge) context.Context {
	return context.WithValue(ctx, chargeKey{}, charge)
}

// affords reports whether so many more bytes may come in a context.
func affords(ctx context.Context, bytes int64) bool {
	charge, ok := ctx.Value(chargeKey{}).(Charge)
	return !ok || charge(0) >= bytes
}

var errSpent = errors.New("the download keeps breaking off, and the server does not resume it")

// withMeter returns a transport that charges for the content in its answers, and fails when no more may come.
func withMeter(next http.RoundTripper) http.RoundTripper { return meteredTransport{next} }

type meteredTransport struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t meteredTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	charge, ok := r.Context().Value(chargeKey{}).(Charge)
	isForContent := r.Method == http.MethodGet && r.Header.Get("Accept") != "" // unlike a request for a token
	if !ok || !isForContent {
		return t.next.RoundTrip(r)
	}
	if charge(0) <= 0 {
		return nil, errSpent
	}
	answer, err := t.next.RoundTrip(r)
	if err == nil && answer.StatusCode < http.StatusMultipleChoices { // an outage must cost no tries
		answer.Body = meteredBody{answer.Body, charge}
	}
	return answer, err
}

// CloseIdleConnections is called by http.Client.
func (t meteredTransport) CloseIdleConnections() {
	(&http.Client{Transport: t.next}).CloseIdleConnections()
}

type meteredBody struct {
	io.ReadCloser
	charge Charge
}

// Read implements io.Reader.
func (b meteredBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.charge(n) < 0 && err == nil {
		err = errSpent
	}
	return n, err
}
