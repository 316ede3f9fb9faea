package wireguard

import "time"

// nearbyRetry is the pause between two rounds for a silent peer on the local network.
const nearbyRetry = 5 * time.Second

// retryNearby gives a round to the silent peers that were last heard on the local network. Without managers, nothing
// else says that they are back, and their tasks would get no requests until their turn.
func (t *topology) retryNearby(now time.Time) {
	for _, p := range t.peers {
		waiting := p.silent && !p.essential && now.Sub(p.tryUntil) >= nearbyRetry
		if waiting && onSameNetwork(t.uplinks, p.endpoint) {
			p.once = true
		}
	}
}
