package uplink

import (
	"net/netip"
	"slices"
	"testing"
)

func TestSightingsGetEveryOtherTry(t *testing.T) {
	const heard = "127.0.0.9:1"
	u := &Uplink{managers: []string{"127.0.0.1:1", "127.0.0.2:1", "localhost:1", heard}}
	want := []string{heard, "127.0.0.1:1", heard, "127.0.0.2:1", heard, "localhost:1"}
	var got []string
	for range want {
		u.preferSightings([]netip.Addr{netip.MustParseAddrPort(heard).Addr()})
		got = append(got, u.current())
		u.advance()
	}
	if !slices.Equal(got, want) {
		t.Errorf("tries = %v, want %v", got, want)
	}
}
