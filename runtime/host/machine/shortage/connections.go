package shortage

import (
	"fmt"
	"net/netip"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// Connections judges the kernel's table of tracked connections. It stops no task: the entries would outlast it.
type Connections struct {
	// Sample returns the clients of some of the connections.
	Sample func() []netip.Addr
	// TaskAt returns the task of this node that has an address to itself, or the zero value.
	TaskAt func(netip.Addr) Task

	report            v1.Shortage
	fullAt, sampledAt time.Time
}

// Observe takes the level of the table, and returns the shortage or the zero value.
func (c *Connections) Observe(now time.Time, used, size int) v1.Shortage {
	isFull := size > 0 && used >= size-size/50 // entries expire all the time
	if !isFull {
		if now.Sub(c.fullAt) >= aftermath {
			c.report = v1.Shortage{}
		}
		return c.report
	}
	c.fullAt = now
	if now.Sub(c.sampledAt) >= aftermath { // each change of the report is a write
		c.report, c.sampledAt = c.describe(size), now
	}
	return c.report
}

func (c *Connections) describe(size int) v1.Shortage {
	s := v1.Shortage{Resource: v1.SharedConnections, Acute: true}
	s.Message = fmt.Sprintf("the machine's connection table has reached its limit of %d, at which new connections fail",
		size)
	client, found := mainClient(c.Sample())
	if !found {
		return s
	}
	who := client.String()
	if t := c.TaskAt(client); t.Name != "" {
		s.Offender, s.Task, who = t.Service, t.Name, "task "+t.Name
	}
	s.Message += "; most entries are from " + who
	return s
}

// mainClient returns the client that has opened two thirds of the connections. At one half, two equal clients would be
// blamed in turns.
func mainClient(clients []netip.Addr) (netip.Addr, bool) {
	counts := map[netip.Addr]int{}
	for _, client := range clients {
		counts[client]++
		if 3*counts[client] > 2*len(clients) {
			return client, true
		}
	}
	return netip.Addr{}, false
}
