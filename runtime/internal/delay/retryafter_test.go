package delay

import (
	"net/http"
	"testing"
	"time"
)

func TestRetryAfter(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"": 0, "soon": 0, "-5": 0, "0": 0, "90": 90 * time.Second, "18446744073709551615": time.Hour,
		"Mon, 01 Jan 2001 12:02:00 GMT": 2 * time.Minute, "Mon, 01 Jan 2001 11:00:00 GMT": 0, "Fri, 01 Jan 2100 12:00:00 GMT": time.Hour,
	} {
		if got := RetryAfter(http.Header{"Retry-After": {text}, "Date": {"Mon, 01 Jan 2001 12:00:00 GMT"}}); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}
