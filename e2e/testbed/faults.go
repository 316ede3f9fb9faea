package testbed

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"syscall"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/network/netif"
)

// dropTable is the switch's table for one-way faults. A table of the bridge family sees all frames of a port, also those to and from the
// switch itself; tc has no classifier in some kernels.
const dropTable = "oneway"

// DropOutgoing drops everything that the host sends. Heal undoes it.
func (h *Host) DropOutgoing() error { return drop(h, "prerouting", "iifname") }

// DropIncoming drops everything that is sent to the host. Heal undoes it.
func (h *Host) DropIncoming() error { return drop(h, "postrouting", "oifname") }

func drop(h *Host, hook, match string) error {
	chain := hook + "-" + h.Name
	return h.nft(fmt.Sprintf("add table bridge %s\nadd chain bridge %s %s { type filter hook %s priority 0; }\nadd rule bridge %s %s %s %q drop\n",
		dropTable, dropTable, chain, hook, dropTable, chain, match, portName(h)))
}

// dropNothing undoes DropOutgoing and DropIncoming.
func (h *Host) dropNothing() error {
	commands := fmt.Sprintf("add table bridge %s\n", dropTable)
	for _, hook := range []string{"prerouting", "postrouting"} {
		chain := hook + "-" + h.Name
		commands += fmt.Sprintf("add chain bridge %s %s { type filter hook %s priority 0; }\nflush chain bridge %s %s\ndelete chain bridge %s %s\n",
			dropTable, chain, hook, dropTable, chain, dropTable, chain)
	}
	return h.nft(commands)
}

// nft runs commands on the switch, all or none.
func (h *Host) nft(commands string) error {
	hub, _, _ := h.hub()
	if !netif.IsNamespace(hub) {
		return nil // a network whose creation failed
	}
	if err := nft(h.network.dir, hub, commands); err != nil {
		return fmt.Errorf("rules of the switch for %s: %w", h.Name, err)
	}
	return nil
}

// nft runs commands in a namespace, all or none. It writes a temporary file to dir.
func nft(dir, ns, commands string) error {
	file, err := os.CreateTemp(dir, "nft-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = file.WriteString(commands)
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	out, err := exec.Command("nsenter", "--net="+ns, "--", "nft", "-f", file.Name()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}

// ChangeAddress gives the host another address at once, as after an expired lease: open connections hang.
func (h *Host) ChangeAddress() error {
	if err := h.RemoveAddress(); err != nil {
		return err
	}
	inside, err := netif.NamespaceHandle(h.NetNS)
	if err != nil {
		return err
	}
	defer inside.Close()
	h.network.newAddresses++
	next := h.Address.Addr().As4()
	next[3] = byte(lastNewAddress - h.network.newAddresses)
	h.Address = netip.PrefixFrom(netip.AddrFrom4(next), subnetBits)
	if err := bringUp(inside, "eth0", h.Address); err != nil {
		return err
	}
	_, _, gateway := h.hub()
	return inside.RouteReplace(&netlink.Route{Gw: netip.MustParseAddr(gateway).AsSlice()})
}

// RemoveAddress removes the host's address, as on a machine that waits for a lease. ChangeAddress assigns another.
func (h *Host) RemoveAddress() error {
	inside, err := netif.NamespaceHandle(h.NetNS)
	if err != nil {
		return err
	}
	defer inside.Close()
	link, err := inside.LinkByName("eth0")
	if err != nil {
		return fmt.Errorf("strip %s: %w", h.Name, err)
	}
	address, err := netlink.ParseAddr(h.Address.String())
	if err != nil {
		return err
	}
	if err := inside.AddrDel(link, address); err != nil && !errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("strip %s: %w", h.Name, err)
	}
	return nil
}

// Pause stops processes of these kinds with SIGSTOP, until Resume. Kill and Reboot also end paused ones.
func (h *Host) Pause(kinds ...Kind) error { return h.signal(syscall.SIGSTOP, kinds) }

// Resume undoes Pause, for all processes: one that was just being started may be of another kind by now.
func (h *Host) Resume() error { return h.signal(syscall.SIGCONT, nil) }

func (h *Host) signal(sig syscall.Signal, kinds []Kind) error {
	all, err := h.Processes(kinds...)
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("signal %v on %s: none of %v runs", sig, h.Name, kinds)
	}
	for _, p := range all {
		if err := syscall.Kill(p.PID, sig); err != nil && !errors.Is(err, syscall.ESRCH) { // it may have ended meanwhile
			return fmt.Errorf("signal %d of %s: %w", p.PID, h.Name, err)
		}
	}
	return err
}
