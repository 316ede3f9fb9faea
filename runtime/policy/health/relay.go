package health

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store/records"
)

func (v *Input) relayAspects(r *v1.Relay) []Assessment {
	if _, exists := records.UnappliedOf(Get[v1.Cluster](v, v1.ClusterName)); exists { // the relay sees this message, so it has nothing of the files
		return []Assessment{assessed(Degraded, "NotApplied", "the files of this site's approval were not applied"), v.assessLinks(r)}
	}
	return []Assessment{v.assessLinks(r)}
}

// assessLinks is never worse than Degraded, since the site works without its relay.
func (v *Input) assessLinks(r *v1.Relay) Assessment {
	links := v.RelayLinks(r)
	if len(links) == 0 {
		return assessed(Progressing, ReasonPending, "no manager has tried to connect yet")
	}
	var worst Assessment
	for _, l := range links {
		if l.Message == "" {
			continue
		}
		a := assessed(Degraded, string(l.State), "manager %s: %s", l.Node, l.Message).since(l.Since)
		switch {
		case l.State == v1.RelayConnected:
			a.Reason = "FormerAddress"
		case l.State == v1.RelayUnreachable && v.within(l.Since, settleTime): // as while the relay restarts
			a.Health = Progressing
		}
		worst = worse(worst, a)
	}
	return worst
}

// RelayLinks returns the links whose entries are current.
func (v *Input) RelayLinks(r *v1.Relay) []v1.RelayLink {
	return slices.DeleteFunc(slices.Clone(r.Status.Links), func(l v1.RelayLink) bool {
		n := Get[v1.Node](v, l.Node)
		return l.ObservedGeneration != r.Metadata.Generation || n == nil || n.Status.State == v1.NodeDown
	})
}
