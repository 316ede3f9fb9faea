package network

import (
	"cmp"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// FloatingFacts returns the lines of describe.
func FloatingFacts(_ *ctl.Program, a *v1.FloatingAddress) [][2]string {
	return [][2]string{
		{"address", a.Spec.Address},
		{"nodes", cmp.Or(strings.Join(a.Spec.Nodes.Constraints, ", "), "all on its network")},
		{"follows", a.Spec.Service},
		{"held by", cmp.Or(a.Status.Node, "no node")},
		{"standby", cmp.Or(strings.Join(a.Status.Standby, ", "), "none")},
	}
}
