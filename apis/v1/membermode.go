package v1

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// MemberMode is the part that a manager plays. The zero value is like ManagerFull.
type MemberMode string

// The values of MemberMode.
const (
	ManagerFull    MemberMode = "Full"
	ManagerWitness MemberMode = "Witness" // votes, but runs no tasks, and leads only while no other manager can
	ManagerStandby MemberMode = "Standby" // has the cluster's state, but no vote until it takes over
)

// notWitness is the constraint that every placement implies.
const notWitness = "role != witness"

// IsWitness reports whether a node is a manager that only votes.
func IsWitness(n *Node) bool { return n.Spec.ManagerMode == ManagerWitness }

// ParseRole splits a role as users write it, which may be witness or standby.
func ParseRole(name string) (Role, MemberMode) {
	for _, mode := range []MemberMode{ManagerWitness, ManagerStandby} {
		if name == RoleName(RoleManager, mode) {
			return RoleManager, mode
		}
	}
	return Role(name), ""
}

// RoleName is the inverse of ParseRole.
func RoleName(role Role, mode MemberMode) string {
	if role != RoleManager || cmp.Or(mode, ManagerFull) == ManagerFull {
		return string(role)
	}
	return strings.ToLower(string(mode))
}

func (m MemberMode) validate(p *meta.Problems, at string) {
	modes := []string{string(ManagerFull), string(ManagerWitness), string(ManagerStandby)}
	if m != "" && !slices.Contains(modes, string(m)) {
		p.Add(at, "%s", notAllowed(string(m), modes))
	}
}

// Prepare implements meta.Preparer. A manager keeps its mode unless another one is given, so that a manifest with its
// labels does not change who votes. A demotion ends the mode.
func (s *NodeSpec) Prepare(old any, p *meta.Problems) {
	was, ok := old.(*NodeSpec)
	if !ok {
		return
	}
	s.ManagerMode = cmp.Or(s.ManagerMode, was.ManagerMode)
	switch {
	case s.ManagerMode == "":
	case cmp.Or(s.Role, was.Role) != RoleWorker:
		s.Role = cmp.Or(s.Role, was.Role)
		if s.ManagerMode == ManagerStandby { // it gives up its vote by leaving the store, and has to come back
			s.Role = RoleManager
		}
	case s.ManagerMode == was.ManagerMode:
		s.ManagerMode = ""
	default:
		p.Add("spec.managerMode", "is only for managers; add role: manager, or leave it out")
	}
}
