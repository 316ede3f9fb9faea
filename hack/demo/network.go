package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host/network/netif"
)

const (
	switchNetwork = "203.0.113." // reserved for documentation
	switchAddress = switchNetwork + "1"
	proxyAddress  = switchAddress + ":3128"
)

// hub is a bridge with a cable to each node. It has a namespace of its own, so the machine's links and firewall play no part.
type hub struct{ *netlink.Handle }

func newHub(dirs *directories, nodes []*node) (*hub, error) {
	path := filepath.Join(dirs.Run, "switch"+namespaceSuffix)
	handle, _, err := netif.OpenNamespace(path)
	if err != nil {
		return nil, err
	}
	h, bridge := &hub{handle}, &netlink.Bridge{LinkAttrs: netlink.NewLinkAttrs()}
	bridge.Name = "switch"
	if err := errors.Join(h.LinkAdd(bridge), bringUp(handle, bridge.Name, switchAddress+"/24")); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if err := h.plug(n, bridge); err != nil {
			return nil, fmt.Errorf("%s: %w", n.name, err)
		}
	}
	return h, netif.InNamespace(path, func() error {
		l, err := net.Listen("tcp", proxyAddress)
		if err == nil {
			go serve(l, tunnel)
		}
		return err
	})
}

// plug makes the node's namespace and its cable.
func (h *hub) plug(n *node, bridge netlink.Link) error {
	inside, _, err := netif.OpenNamespace(n.namespace)
	if err != nil {
		return err
	}
	defer inside.Close()
	namespace, err := os.Open(n.namespace)
	if err != nil {
		return err
	}
	defer namespace.Close()
	veth := netlink.NewVeth(netlink.NewLinkAttrs())
	veth.Name, veth.MasterIndex, veth.Flags = n.name, bridge.Attrs().Index, net.FlagUp
	veth.PeerName, veth.PeerNamespace = "eth0", netlink.NsFd(namespace.Fd())
	if err := h.LinkAdd(veth); err != nil {
		return err
	}
	return errors.Join(bringUp(inside, "lo", "127.0.0.1/8"), bringUp(inside, "eth0", n.address+"/24"),
		inside.RouteAdd(&netlink.Route{Gw: net.ParseIP(switchAddress)}))
}

func bringUp(h *netlink.Handle, name, prefix string) error {
	link, err := h.LinkByName(name)
	if err != nil {
		return err
	}
	address, err := netlink.ParseAddr(prefix)
	if err != nil {
		return err
	}
	return errors.Join(h.AddrAdd(link, address), h.LinkSetUp(link))
}

// connect plugs the node's cable in, or pulls it.
func (h *hub) connect(n *node, connected bool) error {
	port, err := h.LinkByName(n.name)
	if err != nil {
		return err
	}
	n.cable.set(connected)
	if connected {
		return h.LinkSetUp(port)
	}
	return h.LinkSetDown(port)
}

// cable tells the connections of users when their node is cut off. It is plugged in at first.
type cable struct {
	mu   sync.Mutex
	ctx  context.Context
	pull context.CancelFunc
}

// connected returns a context that is done once the cable is pulled.
func (c *cable) connected() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx == nil {
		c.ctx, c.pull = context.WithCancel(context.Background())
	}
	return c.ctx
}

func (c *cable) set(connected bool) {
	wasConnected := c.connected().Err() == nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if !connected {
		c.pull()
	} else if !wasConnected {
		c.ctx, c.pull = context.WithCancel(context.Background())
	}
}

// proxyVariables let a node reach registries and repositories: there is no route from the switch to the outside.
var proxyVariables = []string{"HTTPS_PROXY=http://" + proxyAddress, "NO_PROXY=" + switchNetwork + "0/24"}

// tunnel is that proxy.
func tunnel(client net.Conn) {
	request, err := http.ReadRequest(bufio.NewReader(client)) // a client sends no more before it has the answer
	if err != nil || request.Method != http.MethodConnect {
		return
	}
	server, err := net.DialTimeout("tcp", request.Host, 30*time.Second)
	if err != nil {
		fmt.Fprintf(client, "HTTP/1.1 502 %v\r\n\r\n", err)
		return
	}
	fmt.Fprint(client, "HTTP/1.1 200 OK\r\n\r\n")
	splice(client, server)
}
