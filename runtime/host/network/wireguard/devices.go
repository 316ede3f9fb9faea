package wireguard

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime/debug"
	"strconv"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"warren.io/warren/runtime/host/machine/daemon"
	"warren.io/warren/runtime/host/network/netif"
)

// ProcessName is the name of the process that replaces WireGuard in a kernel without it.
const ProcessName = "wg"

// The two devices, as indexes.
const (
	direct = iota
	relay
)

// deviceName returns the name of a device. Link names have at most 15 characters.
func deviceName(instance string, which int) string { return netif.TunnelPrefixes[which] + instance }

// devices are the two WireGuard devices of a node, either in the kernel or in a process of their own.
type devices struct {
	runDir, instance string
	links            *netlink.Handle
	wg               *wgctrl.Client
}

func openDevices(runDir, instance string) (*devices, error) {
	links, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", err)
	}
	wg, err := wgctrl.New()
	if err != nil {
		links.Close()
		return nil, err
	}
	return &devices{runDir, instance, links, wg}, nil
}

func (d *devices) close() {
	_ = d.wg.Close()
	d.links.Close()
}

func (d *devices) name(which int) string { return deviceName(d.instance, which) }

func (d *devices) get(which int) (*wgtypes.Device, error) { return d.wg.Device(d.name(which)) }

func (d *devices) configure(which int, c wgtypes.Config) error {
	return d.wg.ConfigureDevice(d.name(which), c)
}

// ensure creates the devices if they do not exist, and configures their links.
func (d *devices) ensure(ctx context.Context, address netip.Addr, mtu int) error {
	err := d.create(mtu)
	if errors.Is(err, unix.EOPNOTSUPP) {
		_, err = d.daemon(mtu).Ensure(ctx)
	}
	if err != nil {
		return err
	}
	for which := range 2 {
		if err := d.bringUp(d.name(which), address, mtu); err != nil {
			return err
		}
	}
	return nil
}

// create creates the devices in the kernel. It returns EOPNOTSUPP if that is the daemon's job.
func (d *devices) create(mtu int) error {
	if daemon.Running(d.runDir, ProcessName) {
		return unix.EOPNOTSUPP
	}
	for which := range 2 {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.MTU = d.name(which), mtu
		if err := d.links.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs}); err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("create device %s: %w", attrs.Name, err)
		}
	}
	return nil
}

// daemon is the process with both devices where the kernel has no WireGuard. Under load wireguard-go uses all memory it can get. A limit of
// 160 MiB costs a tenth of the throughput; a lower one would cost half of it.
func (d *devices) daemon(mtu int) daemon.Program {
	return daemon.Program{Name: ProcessName, RunDir: d.runDir, Version: wireguardVersion(),
		Args: []string{strconv.Itoa(mtu), d.name(direct), d.name(relay)},
		Env:  []string{"GOMEMLIMIT=160MiB", "GOGC=50"}}
}

// wireguardVersion returns the version of the module: the daemon is replaced only when that changes.
func wireguardVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, d := range info.Deps {
			if d.Path == "golang.zx2c4.com/wireguard" {
				return d.Version
			}
		}
	}
	return "unknown"
}

func (d *devices) bringUp(name string, address netip.Addr, mtu int) error {
	l, err := d.links.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find device %s: %w", name, err)
	}
	// The other end may choose the other path, so packets arrive from devices to which none would be sent (rp_filter). They are for tasks, or
	// relayed (forwarding). And another node may answer what a program of this machine sent to a published port of 127.0.0.1 (route_localnet).
	for setting, value := range map[string]string{"rp_filter": "2", "forwarding": "1", "route_localnet": "1"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+name+"/"+setting, []byte(value), 0); err != nil {
			return fmt.Errorf("set %s of %s: %w", setting, name, err)
		}
	}
	if l.Attrs().MTU != mtu {
		if err := d.links.LinkSetMTU(l, mtu); err != nil {
			return fmt.Errorf("set MTU of %s: %w", name, err)
		}
	}
	if l.Attrs().Flags&unix.IFF_UP == 0 {
		if err := d.links.LinkSetUp(l); err != nil {
			return fmt.Errorf("bring up %s: %w", name, err)
		}
	}
	return netif.SetAddress(d.links, l, netip.PrefixFrom(address, 32))
}

// remove removes the devices, and the routes and rules that would outlast them.
func (d *devices) remove() error {
	err := d.removeRoutes()
	for which := range 2 {
		l, err2 := netif.FindLink(d.links, d.name(which))
		if l != nil {
			err2 = netif.IgnoreGone(d.links.LinkDel(l))
		}
		err = errors.Join(err, err2)
		_ = os.Remove("/var/run/wireguard/" + d.name(which) + ".sock") // wireguard-go leaves it behind
	}
	return err
}
