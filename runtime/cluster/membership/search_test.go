package membership

import (
	"net/netip"
	"testing"
	"time"

	"warren.io/warren/runtime/store/etcd"
)

func TestLocateBackoff(t *testing.T) {
	sighted := etcd.Hints{Sightings: map[string]netip.Addr{"m2": netip.MustParseAddr("192.0.2.2")}}
	var backoff locateBackoff
	now := time.Unix(1e9, 0)
	for minute, c := range []struct {
		hints etcd.Hints
		want  int
	}{{want: 60}, {want: 2}, {sighted, 60}, {sighted, 2}} {
		searches := 0
		for range 60 {
			now = now.Add(time.Second)
			if backoff.allow(now, c.hints, true) {
				searches++
			}
		}
		if searches != c.want {
			t.Errorf("%d searches in minute %d, want %d", searches, minute, c.want)
		}
	}
}
