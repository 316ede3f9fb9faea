package network

import (
	"os"
	"strconv"
	"strings"

	"warren.io/warren/runtime/host/network/netif"
)

const linkSysctls = "/proc/sys/net/ipv4/conf/"

// The values of a link's switches.
const (
	off = 0
	on  = 1
	// onByWarren is "on" to the kernel, like any number but 0. It records in the same write who has turned the switch
	// on, and gives way when another program does so, too.
	onByWarren = 2
)

// readSysctl returns an IPv4 setting of a link or of "all", or 0 if the link is gone.
func readSysctl(link, setting string) int {
	text, _ := os.ReadFile(linkSysctls + link + "/" + setting)
	value, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return value
}

// writeSysctl ignores a link that is gone.
func writeSysctl(link, setting string, value int) error {
	return netif.IgnoreGone(os.WriteFile(linkSysctls+link+"/"+setting, []byte(strconv.Itoa(value)), 0))
}

// replaceSysctl changes a setting only if it has the old value.
func replaceSysctl(link, setting string, old, value int) error {
	if readSysctl(link, setting) != old {
		return nil
	}
	return writeSysctl(link, setting, value)
}
