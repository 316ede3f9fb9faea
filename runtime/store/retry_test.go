package store

import (
	"errors"
	"testing"
)

func TestOnConflict(t *testing.T) {
	conflict := &ConflictError{}
	for name, c := range map[string]struct {
		attempts int
		also     []error
		results  []error // of all calls that are expected
	}{
		"success":                {3, nil, []error{nil}},
		"conflicts pass":         {RetryForever, nil, []error{conflict, ErrConflict, nil}},
		"attempts run out":       {3, nil, []error{conflict, conflict, conflict}},
		"another error":          {3, nil, []error{conflict, ErrUnknown}},
		"an error that is named": {9, []error{ErrUnknown}, []error{ErrUnknown, conflict, ErrForbidden}},
	} {
		t.Run(name, func(t *testing.T) {
			calls := 0
			err := RetryOnConflict(c.attempts, func() error { calls++; return c.results[calls-1] }, c.also...)
			if calls != len(c.results) || !errors.Is(err, c.results[calls-1]) {
				t.Errorf("%v after %d calls, want the last of %v", err, calls, c.results)
			}
		})
	}
}
