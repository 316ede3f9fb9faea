package vip

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"iter"
	"net/netip"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// serviceNetwork returns the network of the virtual IPs.
func serviceNetwork(c *v1.Cluster) string {
	return cmp.Or(c.Spec.ServiceNetwork, v1.DefaultServiceNetwork)
}

// networkChanged triggers a run for all services when the service network changes.
func networkChanged(old, new *v1.Cluster) []string {
	if old == nil || new == nil || serviceNetwork(old) == serviceNetwork(new) {
		return nil
	}
	return control.All
}

// isStale reports whether a virtual IP is of an earlier service network.
func isStale(tx *control.Tx, address string) bool {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	return ok && !contains(serviceNetwork(cluster), address)
}

// freeAddress chooses a virtual IP for a service. It is derived from the UID of the service, which grows with every write to the
// store. So an address is reused as late as possible, and a service that had no ports for a while gets its address back, without
// anything being stored for that.
func freeAddress(tx *control.Tx, svc *v1.Service) (string, error) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return "", fmt.Errorf("choose virtual IP: there is no Cluster resource yet")
	}
	network, err := netip.ParsePrefix(serviceNetwork(cluster))
	if err != nil {
		return "", fmt.Errorf("choose virtual IP: Cluster/%s: %w", v1.ClusterName, err)
	}
	first := network.Masked().Addr().As4()
	size := int64(1)<<(32-network.Bits()) - 2 // without the first and the last address
	for i := range candidates(svc.Metadata.Name, size) {
		n := binary.BigEndian.Uint32(first[:]) + 1 + uint32((svc.Metadata.UID+i)%size)
		address := netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, n))).String()
		if len(control.Where[v1.VIP](tx, v1.ByAddress, address)) == 0 {
			return address, nil
		}
	}
	return "", fmt.Errorf("choose virtual IP: all of %s is taken", network)
}

// farTries is how many offsets from the whole network are tried before all of them.
const farTries = 16

// candidates returns offsets to try: the first 4, one of the next 4, one of the next 8, and so on;
// then some from anywhere, and at last all below size. Services that
// were created together have the same UID. This way each finds a free address after a number of steps that is logarithmic in their
// number.
func candidates(name string, size int64) iter.Seq[int64] {
	h := fnv.New32a()
	h.Write([]byte(name))
	return func(yield func(int64) bool) {
		more := true
		for i := int64(0); more && i < min(size, 4); i++ {
			more = yield(i)
		}
		for width := int64(4); more && 2*width <= size; width *= 2 {
			more = yield(width + int64(h.Sum32())%width)
		}
		// The near offsets are crowded by now, and a search in order would pass them all.
		far := fnv.New32a()
		for i := 0; more && i < farTries; i++ {
			far.Write([]byte(name))
			more = yield(int64(far.Sum32()) % size)
		}
		for i := int64(0); more && i < size; i++ {
			more = yield(i)
		}
	}
}
