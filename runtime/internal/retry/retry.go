// Package retry repeats a change of the store that has lost against another writer.
package retry

import (
	"errors"
	"math"
	"slices"

	"warren.io/warren/runtime/store"
)

// Forever is a number of attempts that is never reached.
const Forever = math.MaxInt

// OnConflict calls change again at once while it fails with store.ErrConflict or one of also, at most attempts times in all, and returns
// its last result. Each call has to read anew what it changes.
func OnConflict(attempts int, change func() error, also ...error) error {
	for n := 1; ; n++ {
		err := change()
		is := func(target error) bool { return errors.Is(err, target) }
		if n >= attempts || !is(store.ErrConflict) && !slices.ContainsFunc(also, is) {
			return err
		}
	}
}
