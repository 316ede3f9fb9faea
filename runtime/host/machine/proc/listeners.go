package proc

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file finds the programs that hold ports of this machine.

// DescribeListeners names the program that holds a port of tcp or udp, like "another program (nginx)". It leaves the name out if
// the process cannot be seen, as from a container.
func DescribeListeners(protocol string, port int) string {
	return DescribeListenersAt(protocol, netip.Addr{}, port)
}

// DescribeListenersAt is DescribeListeners for one address, or for all if that is not valid.
func DescribeListenersAt(protocol string, address netip.Addr, port int) string {
	sockets := socketsAt(protocol, address, port)
	if len(sockets) == 0 {
		return "another program"
	}
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, fd := range descriptors {
		if target, _ := os.Readlink(fd); !slices.Contains(sockets, target) {
			continue
		}
		if name, err := os.ReadFile(filepath.Join(fd, "../../comm")); err == nil {
			return "another program (" + printable(strings.TrimSpace(string(name))) + ")"
		}
	}
	return "another program"
}

// printable is needed since a process chooses its own name.
func printable(name string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, name)
}

// socketsAt returns the sockets that have a port and no peer, as the links of descriptors name them.
func socketsAt(protocol string, address netip.Addr, port int) (sockets []string) {
	const local, remote, inode = 1, 2, 9 // columns
	suffix := fmt.Sprintf(":%04X", port)
	for _, table := range []string{protocol, protocol + "6"} {
		text, _ := os.ReadFile("/proc/thread-self/net/" + table) // a kernel may lack IPv6
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line)
			hasPort := len(f) > inode && strings.HasSuffix(f[local], suffix) && strings.HasSuffix(f[remote], ":0000")
			if hasPort && overlaps(strings.TrimSuffix(f[local], suffix), address) {
				sockets = append(sockets, "socket:["+f[inode]+"]")
			}
		}
	}
	return sockets
}

// overlaps reports whether a socket is in the way of an address. The kernel prints its address as words of 32 bits.
func overlaps(printed string, address netip.Addr) bool {
	raw, _ := hex.DecodeString(printed)
	for i := 0; i+4 <= len(raw); i += 4 {
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	bound, _ := netip.AddrFromSlice(raw)
	isForAll := !address.IsValid() || address.IsUnspecified() || bound.IsUnspecified()
	return isForAll || bound.Unmap() == address.Unmap()
}
