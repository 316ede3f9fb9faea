// Package idle keeps a process cheap while it has nothing to do.
package idle

import (
	"context"
	"time"

	"warren.io/warren/runtime/internal/chans"
)

// Next sends when the clock shows the next multiple of interval, and after interval at the latest.
//
// Waking a process costs more than most checks do, so periodic checks of the machine share their wake-ups this way.
// It is not for requests to other machines, which would all arrive together, nor for a pause of a minimum length.
func Next(interval time.Duration) <-chan time.Time {
	now := time.Now()
	return time.After(interval - now.Sub(now.Truncate(interval)))
}

// Wait waits for Next. It returns false if ctx ends first.
func Wait(ctx context.Context, interval time.Duration) bool {
	return chans.Wait(ctx, Next(interval))
}
