package images

import "warren.io/warren/runtime/host/images/registry"

// ConfigureRegistry is registry.Source.Configure. Pulls that have failed are tried again at once.
func (s *Store) ConfigureRegistry(c registry.Config) {
	s.cfg.Registry.Configure(c)
	s.pulled.Broadcast()
}
