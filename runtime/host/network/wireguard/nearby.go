package wireguard

import "time"

// nearbyRetry is the pause between two tries for a silent peer on the local network.
const nearbyRetry = 5 * time.Second

// nearbyDue reports whether to try a silent peer where it was last heard, if that is on the local network. Without
// managers, nothing else says that it is back, and its tasks would get no requests until its turn.
func (p *peer) nearbyDue(now time.Time, uplinks []uplink) bool {
	waiting := p.silent && !p.essential && now.Sub(p.tryUntil) >= nearbyRetry
	return waiting && onSameNetwork(uplinks, p.endpoint)
}

// startNearbyTry begins that try. It is no round, whose other endpoints and probes of the relay may be metered.
func (p *peer) startNearbyTry(now time.Time) {
	p.tried, p.tryUntil, p.repeating = p.endpoint, now.Add(endpointTimeout), true
}
