package rollouts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"warren.io/warren/runtime/store"
)

// ErrOutdated means that a service has changed since the judge has last heard of it.
var ErrOutdated = errors.New("a service has changed meanwhile")

// parallelGets limits the requests of Confirm, whose node may be far away.
const parallelGets = 32

// Confirm fails unless a majority has the services as they were judged. A manager that is cut off sends no changes
// either, and its silence must not pass for tasks that keep running.
func (j *Judge) Confirm(ctx context.Context, s store.Store) error {
	ctx = store.WithMajority(ctx, true)
	for keys := range slices.Chunk(j.Keys, parallelGets) {
		var gets sync.WaitGroup
		errs := make([]error, len(keys))
		for i, key := range keys {
			judged := j.Service(key)
			gets.Go(func() {
				switch o, err := s.Get(ctx, key); {
				case err != nil && !errors.Is(err, store.ErrNotFound):
					errs[i] = err
				case err != nil, judged == nil, o.Meta().Revision != judged.Metadata.Revision:
					errs[i] = ErrOutdated
				}
			})
		}
		gets.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}
