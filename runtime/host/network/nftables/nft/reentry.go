package nft

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
)

// This file lets a packet arrive a second time, by the link by which it has arrived before.
//
// A packet rule can send a copy of a packet to the loopback link, but not receive one. So filters of tc take the copies
// from there. They stay in the kernel while warren does not run.

// The priorities of the filters, which come after those of other programs.
const programPriority, linkPriority = 0xfff0, 0xfff1

var loopback = &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: netif.LoopbackIndex}}

var queue = &netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
	LinkIndex: netif.LoopbackIndex, Parent: netlink.HANDLE_CLSACT, Handle: netlink.MakeHandle(0xffff, 0),
}}

// SetReentry lets packets reenter by exactly these links, whose names are given by index.
func SetReentry(links map[int]string) error {
	if !hasQueue() {
		if err := netlink.QdiscAdd(queue); err != nil {
			return fmt.Errorf("add the qdisc clsact to lo: %w", err)
		}
	}
	have, err := filters(netlink.HANDLE_MIN_EGRESS)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(have, isProgram) {
		_ = addProgram() // without it, only a large first datagram is lost
	}
	done := map[int]bool{}
	for _, f := range have {
		if index, ok := linkOf(f); ok && links[index] == "" {
			err = errors.Join(err, netlink.FilterDel(f))
		} else if ok {
			done[index] = true
		}
	}
	for index, name := range links {
		if !done[index] {
			err = errors.Join(err, addLink(index, name))
		}
	}
	return err
}

// CheckReentry returns why no packet can reenter, or nil.
func CheckReentry() error {
	if lo, err := net.InterfaceByIndex(netif.LoopbackIndex); err != nil || lo.Flags&net.FlagUp == 0 {
		return errors.New("the link lo is down")
	}
	have, _ := filters(netlink.HANDLE_MIN_EGRESS) // without the qdisc there are none
	if !hasQueue() || !slices.ContainsFunc(have, func(f netlink.Filter) bool { _, ok := linkOf(f); return ok }) {
		return errors.New("the kernel lacks sch_ingress, cls_u32 or act_mirred, or lo has the qdisc ingress")
	}
	return nil
}

// RemoveReentry deletes the filters, and their qdisc unless another program uses it. It is no error if there are none.
func RemoveReentry() error {
	if !hasQueue() {
		return nil
	}
	leaving, err := filters(netlink.HANDLE_MIN_EGRESS)
	arriving, err2 := filters(netlink.HANDLE_MIN_INGRESS)
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	isForeign := func(f netlink.Filter) bool {
		return f.Attrs().Priority != programPriority && f.Attrs().Priority != linkPriority
	}
	if len(arriving) == 0 && !slices.ContainsFunc(leaving, isForeign) {
		return netlink.QdiscDel(queue)
	}
	for _, priority := range []uint16{linkPriority, programPriority} {
		if _, e := request(unix.RTM_DELTFILTER, 0, priority).Execute(unix.NETLINK_ROUTE, 0); !errors.Is(e, unix.ENOENT) {
			err = errors.Join(err, e)
		}
	}
	return err
}

func hasQueue() bool {
	all, _ := netif.List(func() ([]netlink.Qdisc, error) { return netlink.QdiscList(loopback) })
	return slices.ContainsFunc(all, func(q netlink.Qdisc) bool { return q.Type() == queue.Type() })
}

func filters(parent uint32) ([]netlink.Filter, error) {
	all, err := netif.List(func() ([]netlink.Filter, error) { return netlink.FilterList(loopback, parent) })
	if err != nil {
		return nil, fmt.Errorf("list the filters of lo: %w", err)
	}
	return all, nil
}

// linkOf returns the link to which one of our filters leads. That is 0 once the link is gone.
func linkOf(f netlink.Filter) (index int, ok bool) {
	if u32, ok := f.(*netlink.U32); ok && u32.Priority == linkPriority && len(u32.Actions) == 1 {
		if redirect, ok := u32.Actions[0].(*netlink.MirredAction); ok {
			return redirect.Ifindex, true
		}
	}
	return 0, false
}

// addLink adds: u32 match u32 0 0 indev NAME action mirred ingress redirect dev NAME. The library does not know indev.
func addLink(index int, name string) error {
	redirect := netlink.NewMirredAction(index)
	redirect.MirredAction = netlink.TCA_INGRESS_REDIR
	everything := nl.TcU32Sel{Flags: nl.TC_U32_TERMINAL, Nkeys: 1, Keys: []nl.TcU32Key{{}}}
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_U32_SEL, everything.Serialize())
	options.AddRtAttr(nl.TCA_U32_INDEV, nl.ZeroTerminated(name))
	err := netlink.EncodeActions(options.AddRtAttr(nl.TCA_U32_ACT, nil), []netlink.Action{redirect})
	if err == nil {
		r := request(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE|unix.NLM_F_EXCL, linkPriority)
		r.AddData(nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated("u32")))
		r.AddData(options)
		_, err = r.Execute(unix.NETLINK_ROUTE, 0)
	}
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("add a filter for %s to lo: %w", name, err)
	}
	return nil
}

// request begins a request about the filters of a priority.
func request(kind, flags int, priority uint16) *nl.NetlinkRequest {
	r := nl.NewNetlinkRequest(kind, flags|unix.NLM_F_ACK)
	r.AddData(&nl.TcMsg{Ifindex: netif.LoopbackIndex, Parent: netlink.HANDLE_MIN_EGRESS,
		Info: netlink.MakeHandle(priority, nl.Swap16(unix.ETH_P_IP))})
	return r
}
