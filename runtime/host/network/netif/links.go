package netif

import (
	"context"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// WatchLinks calls changed once at the start, and then whenever the IPv4 addresses of this machine, its links or their
// carriers may have changed, until ctx ends. It ignores the links of tasks.
func WatchLinks(ctx context.Context, changed func()) error {
	states := linkStates{}
	matters := func(m syscall.NetlinkMessage) bool {
		if m.Header.Type == unix.RTM_NEWLINK || m.Header.Type == unix.RTM_DELLINK {
			return states.update(m)
		}
		return isNews(m)
	}
	return watch(ctx, []uint{unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR}, matters, changed)
}

// linkStates has what was last reported of links, by index. The kernel also reports each macvlan link that is added
// to one.
type linkStates map[int]linkState

type linkState struct {
	name  string
	flags uint32
}

// update reports whether a message about a link differs from the last one.
func (known linkStates) update(m syscall.NetlinkMessage) bool {
	l, err := netlink.LinkDeserialize(nil, m.Data)
	if err != nil || strings.HasPrefix(l.Attrs().Name, "wv") {
		return false
	}
	a := l.Attrs()
	if m.Header.Type == unix.RTM_DELLINK {
		delete(known, a.Index)
		return true
	}
	was := known[a.Index]
	known[a.Index] = linkState{a.Name, a.RawFlags & (unix.IFF_UP | unix.IFF_RUNNING)}
	return known[a.Index] != was
}
