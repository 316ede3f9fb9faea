package controlplane

import (
	"context"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/node/part"
)

// CheckOrigin has a line in /readyz only while a restored manager is not simply the site.
func (m *ControlPlane) CheckOrigin(context.Context) []rpc.Check {
	if warnings := m.OriginWarnings(); len(warnings) > 0 {
		return []rpc.Check{part.Warned("original", warnings)}
	}
	return nil
}
