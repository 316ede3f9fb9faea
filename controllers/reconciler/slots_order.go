package reconciler

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// advanceInOrder is advance without the empty slots whose turn has not come. An update does not wait for those, since
// it may be what makes the task before them ready.
func advanceInOrder(rs *replicas) progress {
	all := rs.wanted
	first := slices.IndexFunc(all, func(s slot) bool { return !rs.isReady(rs.slots.holder[s]) })
	if first < 0 || rs.svc.Metadata.Annotations[v1.AnnotationOrderedReady] == "" {
		return advance(rs)
	}
	rs.wanted = slices.DeleteFunc(slices.Clone(all), func(s slot) bool { return s.number > all[first].number && rs.slots.holder[s] == nil })
	if len(rs.wanted) < len(all) {
		rs.plan.explain(nil, "its replicas start in order, and the others wait until that of slot %d is ready", all[first].number)
	}
	result := advance(rs)
	rs.wanted = all
	return result
}
