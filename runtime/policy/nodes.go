package policy

import (
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// IsNodeGivenUp reports whether an administrator has accepted that a node stays away.
func IsNodeGivenUp(n *v1.Node) bool {
	return n.Status.State == v1.NodeDown && n.Spec.Drain == v1.DrainForce
}

// Votes reports whether a node counts for the majority of the managers.
func Votes(n *v1.Node) bool {
	return n.Status.Role == v1.RoleManager && n.Spec.ManagerMode != v1.ManagerStandby
}

// MissingManager returns a manager whose absence keeps the next node from leaving for a moment, or nil. One of one or
// two cannot be spared at any time, so it may leave if all are there.
func MissingManager(nodes []*v1.Node, next *v1.Node) *v1.Node {
	voters := slices.DeleteFunc(slices.Clone(nodes), func(n *v1.Node) bool { return !Votes(n) })
	missing := slices.DeleteFunc(slices.Clone(voters), func(n *v1.Node) bool {
		fault := v1.DiskFaultOf(n).Reason
		return n == next || n.Status.State == v1.NodeReady && (fault == "" || fault == v1.DiskUnfit)
	})
	if !Votes(next) || len(missing) == 0 || len(voters)-len(missing)-1 > len(voters)/2 {
		return nil
	}
	return missing[0]
}
