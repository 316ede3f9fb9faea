package ingress

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestOnlyPlainBackendsAreToldToRemoveHTTPS(t *testing.T) {
	for found, want := range map[string]bool{v1.BackendLacksTLS: true, "offers neither TLS 1.2 nor 1.3": false} {
		if got := protocolRemedy(true, found); strings.Contains(got, "remove protocol") != want {
			t.Errorf("a backend that %s: %s", found, got)
		}
	}
}
