package agent

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/store"
)

// rehearse keeps this node from acting on anything that the real site has. The objects stay in the store, so the node
// can still become the site. What it does not see, it gives up as if that had been deleted.
func (a *Agent) rehearse() {
	a.engine.Store = store.View(a.engine.Store, func(o meta.Object) bool {
		switch o.(type) {
		case *v1.FloatingAddress, *v1.BackupSeries, *v1.LogShipper:
			return false
		}
		return true
	})
	a.Controllers.Fences = fence.Isolated{Enforcer: a.Controllers.Fences}
}
