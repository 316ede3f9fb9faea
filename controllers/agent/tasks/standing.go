package tasks

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// standings tells the host who gives way in a shortage. The host decides alone, since it has to be quick.
type standings struct {
	needed map[string]bool // services that those on this node depend on
}

func newStandings(tx *control.Tx, all []*v1.Task) standings {
	s := standings{needed: map[string]bool{}}
	for _, t := range all {
		if svc, ok := serviceOf(tx, t); ok {
			for _, on := range svc.Spec.DependsOn {
				s.needed[on.Service] = true
			}
		}
	}
	return s
}

// set sets the standing of the containers of a task.
func (s standings) set(tx *control.Tx, t *v1.Task, containers []host.Task) {
	standing := host.Standing{Needed: s.needed[t.Spec.Service]}
	if svc, ok := serviceOf(tx, t); ok {
		standing.Priority = svc.Spec.Priority
	}
	if vip, ok := control.Get[v1.VIP](tx, t.Spec.Service); ok && hasOtherBackend(vip, t) {
		standing.Others = 1 // a count would have to be renewed with each change of the service
	}
	for i := range containers {
		containers[i].Standing = standing
	}
}

func hasOtherBackend(vip *v1.VIP, t *v1.Task) bool {
	backends := vip.Spec.Backends
	return len(backends) > 1 || len(backends) == 1 && backends[0].Task != t.Metadata.Name
}

func endedInShortage(s *host.State) bool {
	return s.Reason == v1.ReasonEvicted || s.Reason == v1.ReasonPreempted
}
