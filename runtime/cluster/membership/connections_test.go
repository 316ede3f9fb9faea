package membership

import (
	"errors"
	"strings"
	"testing"

	"warren.io/warren/runtime/store"
)

func TestMissingTunnelDoesNotBlameTheStore(t *testing.T) {
	_, err := newConnections(&Member{Env: Env{Self: &Self{Name: "n1"}}}).DialNode("n2")
	if !errors.Is(err, store.ErrUnavailable) || strings.Contains(err.Error(), "store") {
		t.Errorf("got %v", err)
	}
}
