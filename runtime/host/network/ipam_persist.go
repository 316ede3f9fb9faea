package network

import (
	"context"
	"encoding/json"
	"net/netip"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
)

const (
	poolRecordName    = "reservations"
	saveDelay         = time.Second // tasks that start together cause one write
	poolRetryInterval = time.Minute
)

// OpenAddressPool returns a pool with the saved reservations. If they are lost, existing tasks still keep their addresses.
func OpenAddressPool(disk host.Ledger, log logr.Logger) *AddressPool {
	p := NewAddressPool()
	data, ok := disk.Load()[poolRecordName]
	if !ok {
		return p
	}
	var saved map[netip.Addr]reservation
	if err := json.Unmarshal(data, &saved); err != nil {
		log.Error(err, "cannot read the reserved addresses; those of deleted tasks may be reused early")
		return p
	}
	for address, r := range saved {
		p.reservations[address] = r
		p.sequence = max(p.sequence, r.LastUsed)
	}
	return p
}

// Persist saves the reservations whenever an address has gone to another replica, until ctx ends.
func (p *AddressPool) Persist(ctx context.Context, disk host.Ledger, log logr.Logger) {
	for chans.Wait(ctx, p.unsaved) {
		if !delay.Sleep(ctx, saveDelay) {
			return // the next process gets the same claims
		}
		if err := p.Save(disk); err != nil {
			log.Error(err, "cannot save the reserved addresses; retrying")
			chans.Notify(p.unsaved)
			delay.Sleep(ctx, poolRetryInterval)
		}
	}
}

// Save writes the reservations. The pool stays usable while the disk stalls.
func (p *AddressPool) Save(disk host.Ledger) error {
	select {
	case <-p.unsaved:
	default:
	}
	data, err := json.Marshal(p.snapshot())
	if err != nil {
		return err
	}
	return disk.Save(poolRecordName, data)
}
