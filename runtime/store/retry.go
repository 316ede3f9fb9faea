package store

import (
	"errors"
	"math"
	"slices"
)

// This file repeats a change of the store that has lost against another writer.

// RetryForever is a number of attempts that is never reached.
const RetryForever = math.MaxInt

// RetryOnConflict calls change again at once while it fails with store.ErrConflict or one of also, at most attempts times in all, and returns
// its last result. Each call has to read anew what it changes.
func RetryOnConflict(attempts int, change func() error, also ...error) error {
	for n := 1; ; n++ {
		err := change()
		is := func(target error) bool { return errors.Is(err, target) }
		if n >= attempts || !is(ErrConflict) && !slices.ContainsFunc(also, is) {
			return err
		}
	}
}
