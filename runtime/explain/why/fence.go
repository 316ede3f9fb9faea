package why

import (
	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/fence/reach"
)

// addUnboundFence warns of the fields that lead around a fence, and of exceptions without effect. Neither affects health,
// since an admin has decided so.
func (s *explainer) addUnboundFence(o meta.Object) {
	view := reach.NewView(s.Snapshot)
	source, ok := view.Source(o)
	if !ok {
		return
	}
	for _, loss := range view.Losses(source) {
		s.addDetail("warning: %s", loss)
	}
	if source.Fence.IsZero() {
		return
	}
	for _, gap := range view.Gaps(source) {
		if gap.Kind == fence.Unbound {
			s.addDetail("warning: %s", gap)
		}
	}
}
