//go:build linux

package main

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

const timeout = 3 * time.Second

var group = &net.UDPAddr{IP: net.IPv4(239, 255, 0, 1), Port: 7001}

// answer is what a probe says to whoever connects: who it is, and both addresses as it sees them.
type answer struct {
	Service, Server, Client string
	// dialed and from are the addresses as the client sees them.
	dialed, from string
}

func ip(a net.Addr) string {
	host, _, _ := net.SplitHostPort(a.String())
	return host
}

func serve(service string) error {
	if *listens {
		l, err := net.Listen("tcp", ":7000")
		if err != nil {
			return err
		}
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				a := answer{Service: service, Server: ip(c.LocalAddr()), Client: ip(c.RemoteAddr())}
				_ = json.NewEncoder(c).Encode(a) // the client reports a failure
				c.Close()
			}
		}()
	}
	if !*hears {
		return nil
	}
	c, err := net.ListenMulticastUDP("udp4", nil, group)
	if err != nil {
		return err
	}
	go func() {
		for {
			if _, from, err := c.ReadFrom(make([]byte, 1)); err == nil {
				_, _ = c.WriteTo([]byte(service), from)
			}
		}
	}()
	return nil
}

func ask(peer string) (a answer, err error) {
	if !strings.Contains(peer, ":") {
		peer += ":7000"
	}
	c, err := net.DialTimeout("tcp4", peer, timeout)
	if err != nil {
		return a, os.ErrNotExist // whether a firewall drops or rejects is not compared
	}
	defer c.Close()
	a.dialed, a.from = ip(c.RemoteAddr()), ip(c.LocalAddr())
	err = json.NewDecoder(c).Decode(&a)
	return a, err
}

func resolve(name string) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if net.ParseIP(name) != nil {
		return net.DefaultResolver.LookupAddr(ctx, name)
	}
	all, err := net.DefaultResolver.LookupHost(ctx, name)
	slices.Sort(all)
	return all, err
}

func (f facts) network() {
	own := f.interfaces()
	for line := range strings.Lines(read("/etc/resolv.conf")) {
		if key, value, _ := strings.Cut(line, " "); key == "search" || key == "options" || key == "nameserver" {
			f.set("resolver "+key, value, nil)
		}
	}
	found, _ := resolve(f["hostname"])
	f.set("hostname resolves", len(found) > 0, nil)
	f.set("hostname is own address", slices.ContainsFunc(own, func(a *net.IPNet) bool {
		return slices.Contains(found, a.IP.String())
	}), nil)
	for _, name := range append([]string{"localhost"}, *names...) {
		found, err := resolve(name)
		f.set("name "+name, found, err)
	}
	for _, peer := range *peers {
		f.peer(peer, own)
	}
	for _, alias := range *aliases {
		fact, name, _ := strings.Cut(alias, "=")
		a, err := ask(name)
		f.set(fact, a.Service, err)
	}
	if *calls && len(own) > 0 {
		subnet := slices.Clone(own[0].IP.To4())
		for i := range subnet {
			subnet[i] |= ^own[0].Mask[i]
		}
		f.call("multicast", group.IP)
		f.call("broadcast", net.IPv4bcast)
		f.call("subnet broadcast", subnet)
	}
}

// interfaces returns the IPv4 addresses.
func (f facts) interfaces() (own []*net.IPNet) {
	links, err := net.Interfaces()
	var all []string
	for _, link := range links {
		// The network of the machine has the links of Docker or Warren, too.
		if !strings.HasPrefix(link.Name, "eth") && !strings.HasPrefix(link.Name, "lan") {
			continue
		}
		all = append(all, link.Name)
		f.set("MTU", link.MTU, nil)
		// The test's files choose addresses with these prefixes.
		if mac := link.HardwareAddr.String(); strings.HasPrefix(mac, "02:00:00:00:00:") {
			f["fixed MAC address"] = mac
		}
		addresses, _ := link.Addrs()
		for _, address := range addresses {
			if text := address.String(); strings.Contains(text, ".222/") || strings.Contains(text, "::222/") {
				f["fixed address "+text] = "yes"
			}
			if a, ok := address.(*net.IPNet); ok && a.IP.To4() != nil {
				own = append(own, a)
			}
		}
	}
	slices.Sort(all)
	f.set("interfaces", all, err)
	for line := range strings.Lines(read("/proc/net/route")) {
		if route := strings.Fields(line); route[1] == "00000000" {
			f["default route"] = "yes"
		}
	}
	return own
}

func (f facts) peer(name string, own []*net.IPNet) {
	a, err := ask(name)
	f.set("peer "+name, a.Service, err)
	if err != nil {
		return
	}
	f.set("direct address "+name, a.Server == a.dialed, nil)
	hasPeer := func(subnet *net.IPNet) bool { return subnet.Contains(net.ParseIP(a.dialed)) }
	f.set("same subnet "+name, slices.ContainsFunc(own, hasPeer), nil)
	f.set("source address "+name, a.Client == a.from, nil)
	if !strings.Contains(name, ":") {
		found, err := resolve(name)
		f.set("address count "+name, len(found), err)
		found, _ = resolve(a.Server)
		f.set("reverse lookup "+name, len(found) > 0, nil)
	}
}

// call records who answers a datagram.
func (f facts) call(name string, to net.IP) {
	c, err := net.ListenUDP("udp4", nil)
	if err != nil {
		f.set(name, nil, err)
		return
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(timeout))
	_, _ = c.WriteTo([]byte{0}, &net.UDPAddr{IP: to, Port: group.Port}) // a failure leaves it unanswered
	reply := make([]byte, 64)
	n, _ := c.Read(reply)
	f[name] = string(reply[:n])
}
