package network

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// This file chooses the addresses of a node's tasks. Other nodes may route by outdated VIPs for days, so a task
// keeps its address, and the address stays reserved for its replica after the task is gone.

// minUnreserved is how many free addresses are kept for jobs to take in turn, so that none is reused at once.
const minUnreserved = 8

// AddressPool implements host.Addresses. It is safe for concurrent use.
type AddressPool struct {
	unsaved chan struct{}

	mu           sync.Mutex
	claims       map[string]host.AddressClaim // by task
	claimants    map[netip.Addr]string
	reservations map[netip.Addr]reservation
	sequence     int64 // counts the calls of SetClaims; the machine's clock may be wrong
}

type reservation struct {
	Replica  host.Replica `json:"replica"`
	LastUsed int64        `json:"lastUsed"` // a value of sequence
}

// NewAddressPool returns a pool without reservations.
func NewAddressPool() *AddressPool {
	return &AddressPool{
		unsaved:      make(chan struct{}, 1),
		claims:       map[string]host.AddressClaim{},
		claimants:    map[netip.Addr]string{},
		reservations: map[netip.Addr]reservation{},
	}
}

// SetClaims implements host.Addresses.
func (p *AddressPool) SetClaims(all []host.AddressClaim) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sequence++
	clear(p.claims)
	clear(p.claimants)
	for _, c := range all {
		p.claims[c.Task] = c
		if c.Address.IsValid() && (c.Attached || p.claimants[c.Address] == "") {
			p.claimants[c.Address] = c.Task
		}
	}
	for address, task := range p.claimants {
		p.reserve(address, p.claims[task].Replica)
	}
}

func (p *AddressPool) reserve(address netip.Addr, replica host.Replica) {
	if p.reservations[address].Replica != replica {
		chans.Notify(p.unsaved)
	}
	if replica == "" {
		delete(p.reservations, address)
		return
	}
	p.reservations[address] = reservation{Replica: replica, LastUsed: p.sequence}
}

// Choose selects the address of a task among those that are not attached, of which there has to be one. Of equally
// good ones it takes the first. kept reports whether the task or its replica has had the address before.
func (p *AddressPool) Choose(task string, free []netip.Addr) (address netip.Addr, kept bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var own, unreserved, foreign []netip.Addr
	for _, a := range free {
		r, reserved := p.reservations[a]
		switch {
		case p.claimants[a] == task:
			return a, true
		case p.claimants[a] != "":
		case !reserved:
			unreserved = append(unreserved, a)
		case r.Replica == p.claims[task].Replica:
			own = append(own, a)
		default:
			foreign = append(foreign, a)
		}
	}
	switch {
	case len(own) > 0:
		return slices.MaxFunc(own, p.compareLastUse), true
	case len(foreign) > 0 && len(unreserved) < minUnreserved:
		return slices.MinFunc(foreign, p.compareLastUse), false
	case len(unreserved) > 0:
		return unreserved[0], false
	}
	return free[0], false // its claimant may never start
}

func (p *AddressPool) compareLastUse(a, b netip.Addr) int {
	return cmp.Compare(p.reservations[a].LastUsed, p.reservations[b].LastUsed)
}

func (p *AddressPool) snapshot() map[netip.Addr]reservation {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.reservations)
}
