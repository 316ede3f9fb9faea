package network

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/netif"
)

const (
	linkSysctls = "/proc/sys/net/ipv4/conf/"
	// strictFilter is the value of rp_filter with which the way back has to use the link of the packet.
	strictFilter = 1
)

// linkSysctl returns the value that is in effect for a link, or 0 if the link is gone.
func linkSysctl(link, setting string) (value int) {
	for _, scope := range []string{"all", link} {
		text, _ := os.ReadFile(linkSysctls + scope + "/" + setting)
		number, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		value = max(value, number)
	}
	return value
}

// filtersIgnoringMarks returns the uplinks that need src_valid_mark and can safely get it, and the sysctls for the
// others: with the marks of another program, a strict filter may find another link, and drop that program's packets.
func (m *machine) filtersIgnoringMarks(othersUseMarks bool) (safe, sysctls []string) {
	for _, l := range m.links {
		name := l.Attrs().Name
		if !netif.IsUplink(name) || linkSysctl(name, "src_valid_mark") != 0 {
			continue
		}
		switch filter := linkSysctl(name, "rp_filter"); {
		case filter == strictFilter && othersUseMarks:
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

// filterByMark makes rp_filter, where it is on, look for the way back to an outsider with the mark of the packet.
func (m *machine) filterByMark(othersUseMarks bool) error {
	safe, sysctls := m.filtersIgnoringMarks(othersUseMarks)
	for _, name := range safe {
		if err := netif.IgnoreGone(os.WriteFile(linkSysctls+name+"/src_valid_mark", []byte("1\n"), 0)); err != nil {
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
	rules, _ := listRules(h) // the kernel may have none
	_, sysctls := m.filtersIgnoringMarks(slices.ContainsFunc(rules, isForeignMarkRule))
	return sysctls
}
