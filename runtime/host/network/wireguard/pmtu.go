package wireguard

import (
	"net/netip"
	"time"

	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/internal/delay"
)

// candidateSizes are tried when packets of full size do not arrive: the MTUs of usual links without the overhead of a tunnel, down to the minimum.
var candidateSizes = []int{1412, 1400, 1372, 1340, 1320, 1280, 1200, 1100, 920, 576}

const (
	probeTimeout = time.Second
	// confirmInterval is how often the largest packet that passed is sent again while a path is used, and searchInterval how often larger ones
	// are tried where not all pass. A path may change anywhere, and nothing reports that (RFC 8899, section 5).
	confirmInterval = 5 * time.Second
	searchInterval  = 10 * time.Minute
	// maxTimeouts is how many such packets in a row may get lost until the path counts as smaller, since packets are also lost for other reasons.
	maxTimeouts = 2
	// minTraffic is the number of bytes since the last confirmation that makes a path count as used. Probes and replies of both ends are fewer.
	minTraffic = 4500
)

// pmtu finds the largest packet that passes a path to a peer, and notices when it becomes smaller. WireGuard outside the kernel sets the "don't
// fragment" bit, so that larger packets vanish.
type pmtu struct {
	found      int       // 0 while unknown
	largest    int       // that was answered since asked
	asked      time.Time // zero: ask again
	state      pmtuState
	timeouts   int       // lost probes of the size found, in a row; while none is found, searches
	sent       int64     // bytes on this path since it was confirmed
	searchedAt time.Time // when all sizes were tried
}

type pmtuState int

const (
	asking     pmtuState = iota // whether the full size passes
	searching                   // for a size that passes
	settled                     // nothing
	confirming                  // whether the size found still passes
)

// due reports whether next has something to do.
func (s *pmtu) due(now time.Time) bool {
	waited := now.Sub(s.asked)
	if s.state == settled && s.found == 0 { // all were lost, as while a tunnel opens
		return waited >= delay.Backoff(s.timeouts+1, probeTimeout, searchInterval)
	}
	return s.state != settled || s.sent >= minTraffic && waited >= confirmInterval
}

// next returns the sizes to probe now. The largest size that may pass is full.
func (s *pmtu) next(now time.Time, full int) []int {
	waited := now.Sub(s.asked)
	switch {
	case !s.due(now):
	case s.state == settled && s.found == 0:
		s.timeouts++
		return s.start(now, asking, full)
	case s.state == settled:
		if s.timeouts = 0; s.found > full || s.found < full && now.Sub(s.searchedAt) >= searchInterval {
			return s.start(now, asking, full)
		}
		return s.start(now, confirming, s.found)
	case s.asked.IsZero():
		return s.start(now, asking, full)
	case s.largest >= full, s.state == confirming && s.largest >= s.found:
		s.settle(min(s.largest, full))
	case waited < probeTimeout:
	case s.state == searching:
		s.settle(s.largest)
	case s.state == confirming && s.timeouts+1 < maxTimeouts:
		s.timeouts++
		return s.start(now, confirming, s.found)
	default:
		s.searchedAt = now
		return s.start(now, searching, append([]int{full}, smaller(full)...)...)
	}
	return nil
}

func (s *pmtu) start(now time.Time, state pmtuState, all ...int) []int {
	s.asked, s.state, s.largest = now, state, 0
	return all
}

// settle ends a search. If nothing was answered, it has found out nothing.
func (s *pmtu) settle(largest int) {
	if largest > 0 {
		s.found = largest
	}
	s.state, s.sent = settled, 0
}

func smaller(full int) (out []int) {
	for _, n := range candidateSizes {
		if n < full {
			out = append(out, n)
		}
	}
	return out
}

// route returns the MTU for the kernel's route, or 0 if that of the device is right.
func (s *pmtu) route(full int) int {
	if s.found == full {
		return 0
	}
	return s.found
}

// largestPacket returns the largest packet that fits into a tunnel to an address, as far as the kernel knows: routers report what does not pass.
// The kernel then fragments what is sent alone, but what wireguard-go sends in batches is lost, so that a single reply proves nothing.
func (d *devices) largestPacket(to netip.Addr, mtu int) int {
	if !to.IsValid() {
		return mtu
	}
	routes, err := d.links.RouteGet(to.AsSlice())
	if err != nil || len(routes) == 0 {
		return mtu
	}
	outer := routes[0].MTU
	if outer == 0 { // the link may have shrunk since the devices got their MTU
		link, err := d.links.LinkByIndex(routes[0].LinkIndex)
		if err != nil || !netif.IsUplink(link.Attrs().Name) {
			return mtu
		}
		outer = link.Attrs().MTU
	}
	head := 20
	if to.Is6() {
		head = 40
	}
	if room := outer - head - 8 - emptyMessage; room < mtu {
		return room &^ 15 // the content is padded to a multiple of 16, but not beyond the MTU
	}
	return mtu
}
