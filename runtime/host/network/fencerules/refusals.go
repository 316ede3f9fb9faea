package fencerules

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
)

// Refusals is fence.Recorder for a task.
func (t *Table) Refusals(ctx context.Context, id string) ([]fence.Refusal, error) {
	t.mu.Lock()
	var at netip.Addr
	for address, task := range t.tasks {
		if task.ID == id {
			at = address
		}
	}
	n := t.network
	t.mu.Unlock()
	if !at.IsValid() {
		return nil, nil
	}
	var all []fence.Refusal
	for _, f := range n.families() {
		for _, hasPorts := range []bool{true, false} {
			elements, err := new(nftables.Conn).GetSetElements(refusedSet(at, f, hasPorts))
			if err != nil {
				return nil, fmt.Errorf("read the refused destinations of %s: %w", id, err)
			}
			for _, e := range elements {
				all = append(all, f.refusalOf(e))
			}
		}
	}
	addNames(ctx, netip.AddrPortFrom(n.gateway(), dnsPort), at, all)
	slices.SortFunc(all, func(a, b fence.Refusal) int {
		return cmp.Or(cmp.Compare(b.Packets, a.Packets), a.Address.Compare(b.Address), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Protocol, b.Protocol))
	})
	return all, nil
}

// refusalOf decodes an element of a refusedSet. Each part of its key takes a multiple of four bytes.
func (f family) refusalOf(e nftables.SetElement) (r fence.Refusal) {
	size := f.address.Bytes
	r.Address, _ = netip.AddrFromSlice(e.Key[:size])
	switch number := e.Key[size]; number {
	case unix.IPPROTO_TCP:
		r.Protocol = v1.TCP
	case unix.IPPROTO_UDP:
		r.Protocol = v1.UDP
	case f.icmp:
		r.Protocol = v1.ICMP
	default:
		r.Protocol = v1.Protocol(strconv.Itoa(int(number)))
	}
	if port := e.Key[size+4:]; len(port) > 0 {
		r.Port = binary.BigEndian.Uint16(port)
	}
	if r.Age = max(fence.RefusalMemory-e.Expires, 0); e.Counter != nil {
		r.Packets = e.Counter.Packets
	}
	return r
}
