package network

import (
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/conntrack"
)

// ConnectionTable returns how many connections the kernel tracks, and how many it can. 0 is unknown or unlimited.
func ConnectionTable() (used, size int) {
	read := func(name string) int {
		text, _ := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_" + name)
		n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return n
	}
	return read("count"), read("max")
}

// SampleConnections returns the clients of about count tracked connections. The kernel lists them in the order of a
// hash, so the first ones are a fair sample. All of them would take much memory on a machine that is in trouble.
func SampleConnections(count int) (clients []netip.Addr, err error) {
	s, err := nl.Subscribe(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, fmt.Errorf("list connections: %w", err)
	}
	defer s.Close()
	request := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP)
	request.AddData(&nl.Nfgenmsg{NfgenFamily: unix.AF_UNSPEC, Version: nl.NFNETLINK_V0})
	if err := s.Send(request); err != nil {
		return nil, fmt.Errorf("list connections: %w", err)
	}
	for len(clients) < count {
		messages, _, err := s.Receive()
		if err != nil {
			return nil, fmt.Errorf("list connections: %w", err)
		}
		for _, m := range messages {
			if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
				return clients, nil
			}
			addresses := conntrack.Attribute(m.Data[nl.SizeofNfgenmsg:], nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_IP)
			for _, kind := range []uint16{nl.CTA_IP_V4_SRC, nl.CTA_IP_V6_SRC} {
				if client, ok := netip.AddrFromSlice(conntrack.Attribute(addresses, kind)); ok {
					clients = append(clients, client)
				}
			}
		}
	}
	return clients, nil
}
