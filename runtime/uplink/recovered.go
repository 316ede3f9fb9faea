package uplink

import (
	"context"
	"fmt"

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
	u.mu.Lock()
	defer u.mu.Unlock()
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
