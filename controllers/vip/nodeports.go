package vip

import (
	"hash/fnv"
	"slices"
	"strconv"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// exhaustedRetry is how often a service tries again for which no port was left.
const exhaustedRetry = 30 * time.Second

// openPorts returns the nodePorts of a service with their numbers. An entry keeps the number that it had, wherever it is in the list.
func openPorts(tx *control.Tx, svc *v1.Service, had []v1.OpenPort) (out []v1.OpenPort) {
	c := chooser{tx: tx, service: svc.Metadata.Name, taken: map[int]bool{}}
	for _, n := range svc.Spec.NodePorts {
		out = append(out, v1.OpenPort{NodePort: n, Chosen: n.HostPort == 0})
	}
	for _, exact := range []bool{true, false} { // an entry whose address or mode has changed keeps its number, too
		for i := range out {
			for _, old := range had {
				same := old.Chosen && old.TargetPort == out[i].TargetPort && old.Protocol == out[i].Protocol
				if same && (!exact || old.HostIP == out[i].HostIP) && out[i].HostPort == 0 && c.take(old.HostPort, out[i].Count) {
					out[i].HostPort = old.HostPort
				}
			}
		}
	}
	for i := range out {
		if out[i].HostPort == 0 {
			out[i].HostPort = c.choose(out[i].Count)
		}
	}
	return out
}

// lacksPort reports whether the cluster had no port left for an entry.
func lacksPort(v *v1.VIPSpec) bool {
	return slices.ContainsFunc(v.NodePorts, func(n v1.OpenPort) bool { return n.HostPort == 0 })
}

// chooser finds free ports of the nodes for one service. A number is given out once, whatever the protocol and the address.
type chooser struct {
	tx      *control.Tx
	service string
	taken   map[int]bool // by earlier calls
}

// choose takes consecutive ports and returns the first, or 0. The search begins at a place that follows from the name, so that a service
// usually gets the same port when it is created again, and at every site.
func (c *chooser) choose(count int) int {
	const size = v1.LastChosenPort - v1.FirstChosenPort + 1
	h := fnv.New32a()
	h.Write([]byte(c.service))
	start, run := int(h.Sum32()%size), 0
	for i := range size + count - 1 {
		port := v1.FirstChosenPort + (start+i)%size
		if port == v1.FirstChosenPort {
			run = 0
		}
		if run++; !c.isFree(port) {
			run = 0
		}
		if first := port - count + 1; run == count && c.take(first, count) {
			return first
		}
	}
	return 0
}

// take reserves consecutive ports if all of them are free.
func (c *chooser) take(first, count int) bool {
	for port := first; port < first+count; port++ {
		if !c.isFree(port) {
			return false
		}
	}
	for port := first; port < first+count; port++ {
		c.taken[port] = true
	}
	return true
}

func (c *chooser) isFree(port int) bool {
	other := func(v *v1.VIP) bool { return v.Metadata.Name != c.service }
	return port >= v1.FirstChosenPort && port <= v1.LastChosenPort && !c.taken[port] &&
		len(control.Where[v1.Service](c.tx, v1.ByHostPort, strconv.Itoa(port))) == 0 &&
		!slices.ContainsFunc(control.Where[v1.VIP](c.tx, v1.ByHostPort, strconv.Itoa(port)), other)
}
