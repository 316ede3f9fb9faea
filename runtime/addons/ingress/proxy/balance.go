package proxy

import "slices"

// nextBackend returns the next backend that was not tried yet, or nil. One that is avoided is the last resort.
func (r *route) nextBackend(tried []*backend) (last *backend) {
	n := uint32(len(r.backends))
	// Each candidate takes a turn, so that the share of an avoided backend does not all go to the one after it.
	for range n {
		if b := r.backends[r.next.Add(1)%n]; !slices.Contains(tried, b) && b.usable() {
			return b
		}
	}
	first := r.next.Add(1) // other requests may have taken the turns of the healthy ones
	for i := range n {
		if b := r.backends[(first+i)%n]; !slices.Contains(tried, b) {
			if last = b; b.avoidedTill.Load() == 0 {
				break
			}
		}
	}
	return last
}

// backendFor is like nextBackend for a route with affinity. By rendezvous hashing all nodes agree, and a change of the backends moves few clients.
func (r *route) backendFor(client string, tried []*backend) *backend {
	var first *backend
	for {
		var best *backend
		var highest uint64
		for _, b := range r.backends {
			if w := weight(client, b.address); w >= highest && !slices.Contains(tried, b) {
				best, highest = b, w
			}
		}
		switch {
		case best == nil:
			return first
		case best.usable():
			return best
		case first == nil:
			first = best
		}
		tried = append(slices.Clip(tried), best)
	}
}

// weight is FNV-1a with a final mix, without which addresses that differ only at the end would get similar weights. Nodes of different versions
// must agree on it.
func weight(client, address string) uint64 {
	h := uint64(14695981039346656037)
	for _, s := range [...]string{client, " ", address} {
		for i := range len(s) {
			h = (h ^ uint64(s[i])) * 1099511628211
		}
	}
	h = (h ^ h>>32) * 0x9e3779b97f4a7c15
	return h ^ h>>29
}
