package get

import (
	"errors"
	"fmt"
	"testing"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// Those who watch wait for a node that ends and begins again, also in the moment before it has looked at its tasks.
func TestIsAway(t *testing.T) {
	for err, want := range map[error]bool{
		nil: false, errors.New("other"): false, store.ErrForbidden: false,
		fmt.Errorf("x: %w", store.ErrUnavailable): true, fmt.Errorf("read usage: %w", host.ErrNotReady): true,
	} {
		if isUnavailable(err) != want {
			t.Errorf("%v: %t", err, !want)
		}
	}
}
