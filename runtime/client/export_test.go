package client

// ActAsService makes a store behave like that of InCluster.
func (s *Store) ActAsService() { s.isService = true }
