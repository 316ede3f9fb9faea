// Package conntrack reads and changes the IPv4 flows that the kernel tracks, in the network namespace of the process.
package conntrack

import (
	"encoding/binary"
	"net/netip"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// Tuple is one direction of a flow, as its packets arrive at this machine.
type Tuple struct {
	Protocol byte
	From, To netip.AddrPort
}

// Flow is a connection, or an exchange of datagrams.
type Flow struct {
	Original, Reply Tuple
	Mark            uint32

	state  tcpState
	labels Labels
}

// IsRedirected reports whether NAT has changed the address of the receiver.
func (f Flow) IsRedirected() bool { return f.Original.To.Addr() != f.Reply.From.Addr() }

// IsMasqueraded reports whether NAT has changed the address of the sender.
func (f Flow) IsMasqueraded() bool { return f.Original.From.Addr() != f.Reply.To.Addr() }

// IsEnding reports whether a TCP connection has reached a state that expires within minutes.
func (f Flow) IsEnding() bool { return f.state == finWait || f.state == lastAck || f.state == timeWait }

// tcpState is one of the kernel's TCP_CONNTRACK_*.
type tcpState byte

const (
	finWait tcpState = 4 + iota
	closeWait
	lastAck
	timeWait
)

// parseFlow reads the attributes of a message about a flow.
func parseFlow(attributes []byte) Flow {
	f := Flow{
		Original: parseTuple(Attribute(attributes, nl.CTA_TUPLE_ORIG)),
		Reply:    parseTuple(Attribute(attributes, nl.CTA_TUPLE_REPLY)),
		Mark:     number(Attribute(attributes, nl.CTA_MARK)),
		state:    tcpState(number(Attribute(attributes, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE))),
	}
	copy(f.labels[:], Attribute(attributes, nl.CTA_LABELS))
	return f
}

func parseTuple(attributes []byte) Tuple {
	addresses, ports := Attribute(attributes, nl.CTA_TUPLE_IP), Attribute(attributes, nl.CTA_TUPLE_PROTO)
	end := func(address, port uint16) netip.AddrPort {
		a, _ := netip.AddrFromSlice(Attribute(addresses, address))
		return netip.AddrPortFrom(a, uint16(number(Attribute(ports, port))))
	}
	return Tuple{
		Protocol: byte(number(Attribute(ports, nl.CTA_PROTO_NUM))),
		From:     end(nl.CTA_IP_V4_SRC, nl.CTA_PROTO_SRC_PORT),
		To:       end(nl.CTA_IP_V4_DST, nl.CTA_PROTO_DST_PORT),
	}
}

// attribute returns the form in which a request names the flow of a tuple.
func (t Tuple) attribute() *nl.RtAttr {
	tuple := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_ORIG, nil)
	addresses := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil)
	addresses.AddRtAttr(nl.CTA_IP_V4_SRC, t.From.Addr().AsSlice())
	addresses.AddRtAttr(nl.CTA_IP_V4_DST, t.To.Addr().AsSlice())
	ports := tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil)
	ports.AddRtAttr(nl.CTA_PROTO_NUM, []byte{t.Protocol})
	ports.AddRtAttr(nl.CTA_PROTO_SRC_PORT, nl.BEUint16Attr(t.From.Port()))
	ports.AddRtAttr(nl.CTA_PROTO_DST_PORT, nl.BEUint16Attr(t.To.Port()))
	return tuple
}

// Attribute returns the value at a path of nested netlink attributes, or nil. It allocates nothing, since it is
// called for each flow of a table that may be large.
func Attribute(data []byte, path ...uint16) []byte {
	for len(path) > 0 {
		if len(data) < unix.NLA_HDRLEN {
			return nil
		}
		size, kind := int(binary.NativeEndian.Uint16(data)), binary.NativeEndian.Uint16(data[2:])
		switch {
		case size < unix.NLA_HDRLEN || size > len(data):
			return nil
		case kind&nl.NLA_TYPE_MASK == path[0]:
			data, path = data[unix.NLA_HDRLEN:size], path[1:]
		default:
			padded := (size + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
			data = data[min(padded, len(data)):]
		}
	}
	return data
}

// number reads a big-endian value of any size. A missing one is 0.
func number(value []byte) (n uint32) {
	for _, b := range value {
		n = n<<8 | uint32(b)
	}
	return n
}
