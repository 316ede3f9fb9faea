package hosts

import (
	"context"

	"warren.io/warren/runtime/host"
)

// ImageRegistry implements server.Hosts.
func (h *Hosts) ImageRegistry() (host.ImageRegistry, error) {
	l, err := h.here()
	if err != nil {
		return nil, err
	}
	return h.Repositories.Registry(l.ImageRegistry()), nil
}

// DeleteImage implements server.Hosts.
func (h *Hosts) DeleteImage(ctx context.Context, repository, reference string) error {
	return h.Repositories.Delete(ctx, repository, reference)
}
