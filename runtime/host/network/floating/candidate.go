package floating

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/floating/election"
	"warren.io/warren/runtime/internal/chans"
)

// retryInterval is the wait after the kernel has refused something.
const retryInterval = 5 * time.Second

// candidate runs the election for one address. The mutex of Addresses guards it.
type candidate struct {
	*Addresses
	address    netip.Addr
	lastResort bool
	told       host.FloatingState // what OnChange was last called for

	// Either there is an error, or there is the rest.
	err      error
	conn     *arpConn
	election *election.Election
	timer    *time.Timer
}

// follow starts and ends the election as the links of the machine allow.
func (c *candidate) follow() {
	defer c.settle()
	link, err := c.machine.linkFor(c.address)
	held := c.machine.holds(link.index, c.address)
	if c.conn != nil && c.conn.link == link && (held || !c.election.Holding()) {
		return
	}
	if c.conn != nil {
		held = held && c.conn.link.index != link.index
		c.resign()
	}
	if c.err = err; err != nil {
		return
	}
	if c.conn, c.err = listenARP(link, c.address); c.err != nil {
		c.retry()
		return
	}
	c.election = election.New(c, link.mac, c.address, time.Now())
	c.election.SetLastResort(time.Now(), c.lastResort)
	if held {
		c.election.Adopt(time.Now())
	}
	conn := c.conn
	c.timer = time.AfterFunc(0, func() { c.step(conn, func() { c.election.Tick(time.Now()) }) })
	go c.listen(conn)
}

func (c *candidate) listen(conn *arpConn) {
	for {
		p, err := conn.receive()
		if err != nil {
			c.step(conn, func() { c.err = fmt.Errorf("receive ARP: %w", err) })
			return
		}
		c.step(conn, func() {
			if !c.machine.hasMAC(p.Peer) {
				c.election.Receive(time.Now(), p)
			}
		})
	}
}

// step calls f, unless the election on conn has ended.
func (c *candidate) step(conn *arpConn, f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn == conn {
		c.election.Resume(time.Now(), c.isAssigned)
		f()
		c.settle()
	}
}

// isAssigned reports whether the kernel has the address now. If that is unknown, it is safer to stand by.
func (c *candidate) isAssigned() bool {
	m, err := readMachine(c.label)
	return err == nil && m.holds(c.conn.link.index, c.address)
}

// settle follows each call of the election: it sets the timer, and reports what has changed.
func (c *candidate) settle() {
	if c.conn != nil && c.err != nil {
		c.resign()
		c.retry()
	}
	if c.conn != nil {
		c.timer.Reset(time.Until(c.election.Due()))
	}
	was, now := c.told, c.state()
	if c.told = now; was.Holding != now.Holding {
		c.Log.Info("a floating address has moved", "address", c.address.String(), "held", now.Holding)
	}
	if was.Holding != now.Holding || was.Answering != now.Answering || was.Link != now.Link || was.MAC != now.MAC || !sameError(was.Err, now.Err) {
		c.OnChange()
	}
}

func sameError(a, b error) bool {
	return (a == nil) == (b == nil) && (a == nil || a.Error() == b.Error())
}

func (c *candidate) state() host.FloatingState {
	if c.conn == nil {
		return host.FloatingState{Err: c.err}
	}
	return host.FloatingState{Holding: c.election.Holding(), Link: c.conn.link.name, MAC: c.conn.link.mac.String(), Answering: c.election.Answering().String()}
}

// resign gives the address up and ends the election.
func (c *candidate) resign() {
	if c.conn != nil {
		c.election.Resign(time.Now())
		c.stop()
	}
}

// stop ends the election, and leaves the address where it is.
func (c *candidate) stop() {
	c.timer.Stop()
	_ = c.conn.Close()
	c.conn, c.election = nil, nil
}

// Send implements election.Link. The election allows for lost packets, and a link that fails is noticed by its state.
func (c *candidate) Send(p election.Packet) {
	if c.err == nil { // an address that could not be added is not announced
		_ = c.conn.send(p)
	}
}

// Hold implements election.Link.
func (c *candidate) Hold() {
	if err := netlink.AddrReplace(nil, assignment(c.conn.link.index, c.address, c.label)); err != nil {
		c.err = fmt.Errorf("add %s to %s: %w", c.address, c.conn.link.name, err)
		return
	}
	chans.Notify(c.renewed)
}

// Release implements election.Link.
func (c *candidate) Release() {
	if err := unassign(c.conn.link.index, c.address, c.label); err != nil {
		c.Log.Error(err, "cannot remove a floating address; it stays until it expires")
	}
}
