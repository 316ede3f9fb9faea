// Package delay waits, and computes how long to wait after failures.
package delay

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Backoff returns the wait after a number of failures in a row: first after one, then twice as long each time, up to limit.
func Backoff(failures int, first, limit time.Duration) time.Duration {
	doublings := max(failures-1, 0)
	if first > limit>>doublings { // shifting first could overflow
		return limit
	}
	return first << doublings
}

// JitteredBackoff is Backoff less up to a fifth, so that those who have failed together do not retry together.
func JitteredBackoff(failures int, first, limit time.Duration) time.Duration {
	d := Backoff(failures, first, limit)
	return d - rand.N(d/5+1)
}
