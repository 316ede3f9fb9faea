package firewall

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/nftables/nft"
)

// value is a sequence of bytes, some of which may be unknown.
type value []int16

const unknown = -1

func unknownValue(length int) value { return slices.Repeat(value{unknown}, length) }

func valueOf(data ...byte) (v value) {
	for _, b := range data {
		v = append(v, int16(b))
	}
	return v
}

func number(n uint32) value { return valueOf(binary.NativeEndian.AppendUint32(nil, n)...) }

func (v value) bytes() (out []byte, ok bool) {
	for _, b := range v {
		out = append(out, byte(b))
	}
	return out, !slices.Contains(v, unknown)
}

// equals compares the beginning of v.
func (v value) equals(data []byte) truth {
	out := yes
	for i, b := range data[:min(len(data), len(v))] {
		if v[i] == unknown {
			out = maybe
		} else if byte(v[i]) != b {
			return no
		}
	}
	return out
}

func (v value) compare(op expr.CmpOp, data []byte) truth {
	if op == expr.CmpOpEq || op == expr.CmpOpNeq {
		return v.equals(data).invertedIf(op == expr.CmpOpNeq)
	}
	known, ok := v[:min(len(data), len(v))].bytes()
	if !ok {
		return maybe
	}
	order := bytes.Compare(known, data)
	return truthOf(map[expr.CmpOp]bool{expr.CmpOpLt: order < 0, expr.CmpOpLte: order <= 0, expr.CmpOpGt: order > 0, expr.CmpOpGte: order >= 0}[op])
}

// registers are those of the kernel's machine: four of 16 bytes, which are also sixteen of 4 bytes.
type registers value

const registersLength = 64

// at returns a register and all after it.
func (r registers) at(register uint32) value {
	switch {
	case register >= unix.NFT_REG32_00:
		return value(r[min(4*(register-unix.NFT_REG32_00), registersLength):])
	case register >= unix.NFT_REG_1:
		return value(r[min(16*(register-unix.NFT_REG_1), registersLength):])
	}
	return nil
}

func (r registers) store(register uint32, v value) {
	copy(r.at(register), append(slices.Clip(v), make(value, -len(v)&3)...))
}

// evaluate runs the expressions of a rule.
func (t *tableReader) evaluate(all []expr.Any, p *packet) (truth, verdict) {
	matches, r := yes, registers(unknownValue(registersLength))
	for _, e := range all {
		switch e := e.(type) {
		case *expr.Meta:
			if !e.SourceRegister {
				r.store(e.Register, p.meta(e.Key))
			}
		case *expr.Payload:
			r.store(e.DestRegister, p.payload(e.Base, int(e.Offset), int(e.Len)))
		case *expr.Ct:
			r.store(e.Register, p.conntrack(e.Key))
		case *expr.Fib:
			r.store(e.Register, p.route(e))
		case *expr.Immediate:
			r.store(e.Register, valueOf(e.Data...))
		case *expr.Bitwise:
			r.store(e.DestRegister, masked(r.at(e.SourceRegister), e))
		case *expr.Cmp:
			if matches = min(matches, r.at(e.Register).compare(e.Op, e.Data)); e.Op == expr.CmpOpEq || e.Op == expr.CmpOpNeq {
				r = registers(unknownValue(registersLength)) // the library omits expressions that it does not know, which may load the next value
			}
		case *expr.Range:
			v := r.at(e.Register)
			matches = min(matches, min(v.compare(expr.CmpOpGte, e.FromData), v.compare(expr.CmpOpLte, e.ToData)).invertedIf(e.Op == expr.CmpOpNeq))
		case *expr.Lookup:
			found, data := maybe, []byte(nil)
			if key := r.at(e.SourceRegister); slices.ContainsFunc(key, func(b int16) bool { return b != unknown }) { // or a block list would be read in vain
				found, data = t.set(e.SetName).find(key)
			}
			if matches = min(matches, found.invertedIf(e.Invert)); e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT {
				return matches, decodeVerdict(data)
			}
			r = registers(unknownValue(registersLength))
		case *expr.Match:
			matches = min(matches, p.extension(e))
		case *expr.Verdict:
			return matches, verdictOf(e)
		case *expr.Reject, *expr.NAT, *expr.Redir:
			return matches, verdict{action: drop}
		case *expr.Target:
			return matches, targetVerdict(e.Name)
		case *expr.Queue:
			return matches, verdict{action: accept}
		case *expr.Counter, *expr.Log:
		default:
			matches, r = min(matches, maybe), registers(unknownValue(registersLength))
		}
		if matches == no {
			break
		}
	}
	return matches, verdict{}
}

func masked(v value, e *expr.Bitwise) value {
	out := unknownValue(int(e.Len))
	for i := range min(len(out), len(v), len(e.Mask), len(e.Xor)) {
		if v[i] != unknown || e.Mask[i] == 0 {
			out[i] = int16(byte(v[i])&e.Mask[i] ^ e.Xor[i])
		}
	}
	return out
}

func (p *packet) meta(key expr.MetaKey) value {
	switch key {
	case expr.MetaKeyIIFNAME:
		return valueOf(nft.InterfaceName(p.in)...)
	case expr.MetaKeyOIFNAME:
		return valueOf(nft.InterfaceName(p.out)...)
	case expr.MetaKeyIIF:
		return linkIndex(p.in)
	case expr.MetaKeyOIF:
		return linkIndex(p.out)
	case expr.MetaKeyNFPROTO:
		return valueOf(unix.NFPROTO_IPV4)
	case expr.MetaKeyPROTOCOL:
		return valueOf(0x08, 0x00)
	case expr.MetaKeyL4PROTO:
		return valueOf(p.protocol)
	case expr.MetaKeyPKTTYPE:
		return valueOf(unix.PACKET_HOST)
	default:
		return unknownValue(16)
	}
}

// route returns the result of a lookup in the routing table.
func (p *packet) route(e *expr.Fib) value {
	if p.hook == prerouting && e.FlagDADDR && e.ResultADDRTYPE {
		return number(unix.RTN_LOCAL)
	}
	return unknownValue(16)
}

// linkIndex is 0 for a link that does not exist yet, which no rule can name by its index.
func linkIndex(name string) value {
	if l, err := net.InterfaceByName(name); err == nil {
		return number(uint32(l.Index))
	}
	return number(0)
}

func (p *packet) payload(base expr.PayloadBase, offset, length int) value {
	header := unknownValue(20)
	switch base {
	case expr.PayloadBaseNetworkHeader:
		header[9] = int16(p.protocol)
		for at, a := range map[int]netip.Addr{nft.Source: p.from, nft.Destination: p.to} {
			copy(header[at:], valueOf(a.AsSlice()...))
		}
	case expr.PayloadBaseTransportHeader:
		for at, port := range map[int]int{0: p.sourcePort(), 2: p.port} {
			if port != 0 {
				copy(header[at:], valueOf(byte(port>>8), byte(port)))
			}
		}
	default:
	}
	if offset+length > len(header) {
		return unknownValue(length)
	}
	return header[offset : offset+length]
}

// state returns the state of the packet's connection, in the bits of nftables. Those of iptables differ only for untracked.
func (p *packet) state() uint32 {
	switch {
	case p.untracked:
		return expr.CtStateBitUNTRACKED
	case p.established:
		return expr.CtStateBitESTABLISHED
	}
	return expr.CtStateBitNEW
}

func (p *packet) conntrack(key expr.CtKey) value {
	const dstNAT = 1 << 5 // IPS_DST_NAT
	switch {
	case key == expr.CtKeySTATE:
		return number(p.state())
	case key != expr.CtKeySTATUS || p.established:
		return unknownValue(16)
	case p.dnat:
		return number(dstNAT)
	}
	return number(0)
}

// extension evaluates a match of iptables.
func (p *packet) extension(m *expr.Match) truth {
	ports := func(from, to [2]uint16, invertFrom, invertTo bool) truth {
		return min(inRange(p.sourcePort(), int(from[0]), int(from[1])).invertedIf(invertFrom), inRange(p.port, int(to[0]), int(to[1])).invertedIf(invertTo))
	}
	switch info := m.Info.(type) {
	case *xt.Comment:
		return yes
	case *xt.Udp:
		return ports(info.SrcPorts, info.DstPorts, info.InvFlags&xt.UdpInvSrcPorts != 0, info.InvFlags&xt.UdpInvDestPorts != 0)
	case *xt.Tcp:
		out := ports(info.SrcPorts, info.DstPorts, info.InvFlags&xt.TcpInvSrcPorts != 0, info.InvFlags&xt.TcpInvDestPorts != 0)
		if info.FlagsMask != 0 || info.Option != 0 {
			return min(out, maybe)
		}
		return out
	case *xt.ConntrackMtinfo3:
		const stateDNAT, stateUntracked = 1 << 7, 1 << 8
		state := p.state()
		if p.untracked {
			state = stateUntracked
		}
		if p.dnat {
			state |= stateDNAT
		}
		if xt.ConntrackFlags(info.MatchFlags)&^xt.ConntrackStateAlias == xt.ConntrackState {
			return truthOf(uint32(info.StateMask)&state != 0).invertedIf(xt.ConntrackFlags(info.InvertFlags)&xt.ConntrackState != 0)
		}
	case *xt.AddrTypeV1:
		if p.hook == prerouting && info.Source == 0 && info.Flags == 0 {
			return truthOf(xt.AddrTypeFlags(info.Dest)&xt.AddrTypeLocal != 0)
		}
	case *xt.Unknown:
		if m.Name == "multiport" && m.Rev == 1 {
			return p.multiport(*info)
		}
	}
	return maybe
}

// multiport evaluates a struct xt_multiport_v1.
func (p *packet) multiport(data []byte) truth {
	var m struct {
		Flags, Count uint8
		Ports        [15]uint16
		IsRange      [15]uint8
		Invert       uint8
	}
	const destination = 1
	if _, err := binary.Decode(data, binary.NativeEndian, &m); err != nil || m.Flags != destination {
		return maybe
	}
	found := no
	for i := 0; i < min(int(m.Count), len(m.Ports)); i++ {
		low := m.Ports[i]
		if m.IsRange[i] != 0 && i+1 < len(m.Ports) {
			i++
		}
		found = max(found, inRange(p.port, int(low), int(m.Ports[i])))
	}
	return found.invertedIf(m.Invert != 0)
}

// targetVerdict returns what a target of iptables does that is no chain.
func targetVerdict(name string) verdict {
	return verdict{action: map[string]action{"ACCEPT": accept, "NFQUEUE": accept, "QUEUE": accept, "DROP": drop, "REJECT": drop, "RETURN": leave,
		"DNAT": drop, "REDIRECT": drop, "NETMAP": drop}[name]}
}
