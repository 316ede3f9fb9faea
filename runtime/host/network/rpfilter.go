package network

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/network/netif"
)

const (
	validMark = "src_valid_mark"
	// strictFilter is the value of rp_filter with which the way back has to use the link of the packet.
	strictFilter = 1
)

// linkSysctl returns the value that is in effect for a link, or 0 if the link is gone.
func linkSysctl(link, setting string) int {
	return max(readSysctl("all", setting), readSysctl(link, setting))
}

// filtersIgnoringMarks returns the uplinks that need src_valid_mark and can safely get it, and the sysctls for the
// others: with the marks of another program, a strict filter may find another link, and drop that program's packets.
func (m *machine) filtersIgnoringMarks() (safe, sysctls []string) {
	for _, l := range m.links {
		name := l.Attrs().Name
		if !netif.IsUplink(name) || linkSysctl(name, validMark) != 0 {
			continue
		}
		switch filter := linkSysctl(name, "rp_filter"); {
		case filter == strictFilter && m.othersUseMarks():
			if l.Attrs().Flags&net.FlagUp != 0 {
				sysctls = append(sysctls, "net.ipv4.conf."+strings.ReplaceAll(name, ".", "/")+".src_valid_mark=1")
			}
		case filter != 0:
			safe = append(safe, name)
		}
	}
	slices.Sort(sysctls)
	return safe, sysctls
}

// filterByMark makes rp_filter, where it is on, look for the way back to a client with the mark of the packet.
func (m *machine) filterByMark() error {
	safe, sysctls := m.filtersIgnoringMarks()
	for _, name := range safe {
		if err := writeSysctl(name, validMark, onByWarren); err != nil {
			return err
		}
	}
	if len(sysctls) > 0 {
		return fmt.Errorf("rp_filter is strict, and another program routes by packet marks; if it allows that: sysctl -w %s",
			strings.Join(sysctls, " "))
	}
	return nil
}

// MissingSysctls returns the settings, as NAME=VALUE, that clients with addresses of the cluster's networks need, and
// that a node leaves to the administrator. It returns none if it cannot tell.
func MissingSysctls() []string {
	h := &netlink.Handle{}
	m, err := readMachine(h)
	if err != nil {
		return nil
	}
	_, sysctls := m.filtersIgnoringMarks()
	return sysctls
}
