package controlplane

import (
	"context"

	"warren.io/warren/runtime/node/internal/part"
	"warren.io/warren/runtime/server"
)

// CheckOrigin has a line in /readyz only while a restored manager is not simply the site.
func (m *ControlPlane) CheckOrigin(context.Context) []server.Check {
	if warnings := m.OriginWarnings(); len(warnings) > 0 {
		return []server.Check{part.Warned("original", warnings)}
	}
	return nil
}
