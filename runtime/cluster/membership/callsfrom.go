package membership

import "slices"

// CallsFrom returns the IP address from which a node is connected, or "".
func (t *Tunnels) CallsFrom(node string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range slices.Backward(t.nodes[node]) {
		if len(m.apis) > 0 {
			return m.Address
		}
	}
	return ""
}
