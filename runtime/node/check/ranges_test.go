package check

import (
	"net/netip"
	"testing"
)

func TestSeparateRanges(t *testing.T) {
	for text, want := range map[string]int{"10.81.0.0/16": 0, "": 0, "10.1.0.0/16": 1, "10.81.0.0/24": 1} {
		services, _ := netip.ParsePrefix(text)
		if got := separateRanges(netip.MustParsePrefix("10.80.0.0/16"), services); len(got) != want {
			t.Errorf("services in %q: %v, want %d warnings", text, got, want)
		}
	}
}
