package containers

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// takeAllLocks takes all locks or none: a till must be able to sell while a reboot waits for a batch.
// It returns the names of those that are held, or nil and so may be.
func takeAllLocks(by lockClaimant, locks map[string]*updateLock) []string {
	claimAll := func(claim lockClaim) (held []string) {
		for _, task := range meta.SortedKeys(locks) {
			if locks[task] == nil || locks[task].Set(by, claim) == v1.LockHeld {
				held = append(held, task)
			}
		}
		return held
	}
	if held := claimAll(watchLock); len(held) > 0 {
		return held
	}
	held := claimAll(takeLock)
	if len(held) > 0 { // a program was quicker
		claimAll(watchLock)
	}
	return held
}
