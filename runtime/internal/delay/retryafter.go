package delay

import (
	"net/http"
	"strconv"
	"time"
)

// maxRetryAfter limits what a server may ask for, so that a wrong header does not cut a site off for days.
const maxRetryAfter = time.Hour

// RetryAfter returns how long the header Retry-After of a response asks to wait, or 0. A date is compared with the server's own clock if
// it tells it, since that of a node may be far off.
func RetryAfter(h http.Header) time.Duration {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second
	}
	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return min(max(until.Sub(now), 0), maxRetryAfter)
}
