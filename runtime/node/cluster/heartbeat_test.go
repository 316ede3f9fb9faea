package cluster

import (
	"testing"
	"time"
)

// A node that is changed again and again gives its signs of life all the same.
func TestPaceIsSetOnce(t *testing.T) {
	h := NewHeartbeat()
	h.SetInterval(time.Second)
	<-h.intervals
	if h.SetInterval(time.Second); len(h.intervals) > 0 {
		t.Error("the wait for the next sign of life begins anew")
	}
	if h.SetInterval(time.Minute); len(h.intervals) == 0 {
		t.Error("another pace is not told")
	}
}
