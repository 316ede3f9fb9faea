package health

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
)

// ObstacleToRestart returns an object that should recover or settle before warren restarts on a node by itself.
// Only what customers may notice now counts, and nothing that merely follows from the absence of a node.
func ObstacleToRestart(v Input) (obstacle meta.Key, found bool) {
	for _, kind := range []*meta.Kind{v1.NodeKind, v1.ServiceKind, v1.IngressKind, v1.FloatingAddressKind} {
		isObstacle := func(a Assessment) bool { return holdsRestart(kind, a) && !v.isAway(a.Cause) }
		v.Snapshot.Each(kind.Name, func(o meta.Object) bool {
			aspects := slices.DeleteFunc(Aspects(v, o), func(a Assessment) bool { return isBetweenCrashes(o, a) })
			obstacle, found = o.Key(), v.wouldNotStart(o) || slices.ContainsFunc(aspects, isObstacle)
			return !found
		})
		if found {
			return obstacle, true
		}
	}
	return meta.Key{}, false
}

// isBetweenCrashes reports whether a service that keeps crashing serves now. That report may never end, and must not
// hold off security updates.
func isBetweenCrashes(o meta.Object, a Assessment) bool {
	svc, isService := o.(*v1.Service)
	return isService && a.Reason == policy.ReasonCrashing && svc.Status.Ready >= svc.Status.Desired
}

func (v *Input) wouldNotStart(o meta.Object) bool {
	n, isNode := o.(*v1.Node)
	return isNode && !v.isAway(n.Key()) && n.Status.CannotRestart
}

func holdsRestart(kind *meta.Kind, a Assessment) bool {
	switch {
	case a.Reason == reasonCheckFailed, a.Reason == reasonSettingsFailed, a.Reason == ReasonPortInUse, a.Reason == v1.ReasonDiskLow:
		return false
	case a.Reason == ReasonFirewalled:
		return false
	case a.Reason == ReasonRebootLate, a.Reason == ReasonDrainStalled: // or it would hold off itself
		return false
	case a.Reason == ReasonRequirementMissing: // tasks outlast a restart of warren
		return false
	case a.Reason == v1.IngressWrongProtocol, a.Reason == v1.IngressNotListening: // no restart changes it
		return false
	case kind == v1.NodeKind:
		return a.Health >= Progressing && (a.Topic == v1.TopicNode || a.Topic == v1.TopicDisk)
	case kind != v1.ServiceKind:
		return a.Health >= Failing
	case a.Topic == v1.TopicRollout: // an update may wait for an absent node, and one that has failed is history
		return false
	}
	return a.Health >= Progressing
}

// isAway reports whether an object is a node that is Down or has never started, or a volume on such a node.
func (v *Input) isAway(key meta.Key) bool {
	switch o := v.Object(key).(type) {
	case *v1.Node:
		return o.Status.State == v1.NodeDown || o.Status.State == ""
	case *v1.Volume:
		return v.isAway(meta.Key{Kind: v1.NodeKind.Name, Name: o.Status.Node})
	}
	return false
}
