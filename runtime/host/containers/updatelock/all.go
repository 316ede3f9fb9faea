package updatelock

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// TakeAll takes all locks or none: a till must be able to sell while a reboot waits for a batch.
// It returns the names of those that are held, or nil and so may be.
func TakeAll(by Claimant, locks map[string]*Lock) []string {
	claimAll := func(claim Claim) (held []string) {
		for _, task := range meta.SortedKeys(locks) {
			if locks[task] == nil || locks[task].Set(by, claim) == v1.LockHeld {
				held = append(held, task)
			}
		}
		return held
	}
	if held := claimAll(Watch); len(held) > 0 {
		return held
	}
	held := claimAll(Take)
	if len(held) > 0 { // a program was quicker
		claimAll(Watch)
	}
	return held
}
