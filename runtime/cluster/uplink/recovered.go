package uplink

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/store"
)

// recoveryLeap is less than any recovery adds to the revision. It saves a call for most lists.
const recoveryLeap = 1000

// checkRecovered fails, and leaves the manager, if its list at a revision is from a backup that this node must not
// follow. Such a manager has the cluster's keys and a higher revision, and may have the address of a real one.
func (u *Uplink) checkRecovered(ctx context.Context, rev store.Revision) error {
	if u.Seen == nil {
		return nil
	}
	seen := u.Seen()
	if seen == 0 || rev < seen+recoveryLeap {
		return nil
	}
	claim, err := u.Conn.Membership.Claim(ctx)
	if err != nil || !claim.IsUnasked(seen) {
		return err
	}
	siteWorks := u.hasMajorityBefore(ctx, claim.Epoch)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if siteWorks {
		u.worked = time.Now()
	}
	if err = claim.CheckFollow(u.worked); err == nil {
		return nil
	}
	address := u.managers[u.next%len(u.managers)]
	if u.conn != nil {
		u.outdated = address
		_ = u.conn.Close()
		u.advance()
	}
	return fmt.Errorf("%w: %s: %w; to make it the site, run warren recover --take-over there", store.ErrUnavailable, address, err)
}

// hasMajorityBefore reports whether one of the saved managers has a working majority of a store from before an epoch.
// A node that has just started has heard from none of them yet.
func (u *Uplink) hasMajorityBefore(ctx context.Context, epoch store.Revision) bool {
	u.mu.Lock()
	saved := u.saved
	u.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, proxyTimeout)
	defer cancel()
	var found atomic.Bool
	var probes sync.WaitGroup
	for _, address := range saved {
		probes.Go(func() {
			api, err := u.Dial(address)
			if err != nil {
				return
			}
			defer api.Close()
			if rev, err := api.Commit(ctx); err == nil && rev < epoch { // an empty commit asks a majority for the revision
				found.Store(true)
				cancel()
			}
		})
	}
	probes.Wait()
	return found.Load()
}
