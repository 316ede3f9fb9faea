package client

import (
	"context"
	"math"
	"net/netip"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
)

// Refusals returns the destinations that a task was recently refused, those with the most packets first.
func (h Host) Refusals(ctx context.Context, task string) (all []fence.Refusal, _ error) {
	r, err := rpc.NewFencesClient(h.conn).Refusals(ctx, &rpc.RefusalsRequest{Task: task})
	for _, x := range r.GetRefusals() {
		address, _ := netip.ParseAddr(x.GetAddress()) // it may be unknown
		to := fence.Target{Address: address, Name: x.GetName(), Protocol: v1.Protocol(x.GetProtocol()), Port: uint16(x.GetPort() & math.MaxUint16)}
		all = append(all, fence.Refusal{Target: to, OtherNames: x.GetOtherNames(), Packets: x.GetPackets(), Age: time.Duration(x.GetAgeNanos())})
	}
	return all, err
}
