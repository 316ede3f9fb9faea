package conntrack

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// maxPasses bounds how often Forget reads the table.
const maxPasses = 3

// Forget deletes the stale flows, and the UDP flows that NAT has moved to another port because of them. Those begin
// anew with their next packet, and get the port that their sender has chosen.
func Forget(isStale func(Flow) bool) error {
	t, err := openTable()
	if err != nil {
		return err
	}
	defer t.close()
	freed := map[Tuple]bool{}
	for range maxPasses {
		stale, moved, err := t.find(isStale)
		if err != nil {
			return fmt.Errorf("list connections: %w", err)
		}
		displaced := displacedBy(stale, moved, freed)
		for _, e := range slices.Concat(stale, displaced) {
			if err := t.request(nl.IPCTNL_MSG_CT_DELETE, unix.NLM_F_ACK, nil, e.identity...); err != nil {
				return fmt.Errorf("forget the connection from %s to %s: %w", e.Original.From, e.Original.To, err)
			}
		}
		if len(displaced) == 0 { // otherwise a packet between two deletions may have been moved again
			break
		}
	}
	return nil
}

// entry is a flow with the attributes by which the kernel finds it, whatever its protocol.
type entry struct {
	Flow
	identity []nl.NetlinkRequestData
}

func newEntry(f Flow, attributes []byte) entry {
	e := entry{Flow: f}
	for _, kind := range []int{unix.NLA_F_NESTED | nl.CTA_TUPLE_ORIG, nl.CTA_ZONE, nl.CTA_ID} {
		if value := Attribute(attributes, uint16(kind)&nl.NLA_TYPE_MASK); value != nil {
			e.identity = append(e.identity, nl.NewRtAttr(kind, slices.Clone(value)))
		}
	}
	return e
}

// find returns the stale flows, and the other UDP flows whose source port NAT has changed.
func (t table) find(isStale func(Flow) bool) (stale, moved []entry, err error) {
	err = t.request(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP, func(attributes []byte) {
		switch f := parseFlow(attributes); {
		case isStale(f):
			stale = append(stale, newEntry(f, attributes))
		case f.Original.Protocol == unix.IPPROTO_UDP && f.Reply != f.preferredReply():
			moved = append(moved, newEntry(f, attributes))
		}
	})
	return stale, moved, err
}

// preferredReply is the reply tuple that a flow gets unless another flow has it.
func (f Flow) preferredReply() Tuple {
	t := f.Reply
	t.To = netip.AddrPortFrom(t.To.Addr(), f.Original.From.Port())
	return t
}

// displacedBy returns the moved flows that had to give way to the stale ones, or to each other in turn. It adds the
// tuples of all these to freed.
func displacedBy(stale, moved []entry, freed map[Tuple]bool) (displaced []entry) {
	free := func(e entry) { freed[e.Original], freed[e.Reply] = true, true }
	for _, e := range stale {
		free(e)
	}
	for before := -1; len(displaced) > before; {
		before = len(displaced)
		moved = slices.DeleteFunc(moved, func(e entry) bool {
			if !freed[e.preferredReply()] {
				return false
			}
			free(e)
			displaced = append(displaced, e)
			return true
		})
	}
	return displaced
}
