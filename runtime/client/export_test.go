package client

import "time"

// ActAsService makes a store behave like that of InCluster.
func (s *Store) ActAsService() { s.isService = true }

func init() { forwardTimeout = time.Second }
