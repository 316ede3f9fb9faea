package tasks

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

const (
	// maxDraining is how long a task that is being deleted waits to be released. The leader needs 3 seconds at most, so
	// this only matters when the node is disconnected.
	maxDraining = 5 * time.Second
	// maxRequestWait limits the wait for requests in flight, however long the grace period is. A stream that only the
	// stop signal ends uses all of it.
	maxRequestWait = 30 * time.Second
	// requestPollInterval is how often the connections of a waiting task are read. Their table cannot be watched.
	requestPollInterval = 250 * time.Millisecond
)

// Clients returns the addresses that have a TCP connection to one of some ports of a running task.
type Clients func(task host.State, ports []int) []netip.Addr

// departure is the progress of a task that is being deleted. It uses the clock of this machine, since the deletion time
// may be by another one.
type departure struct {
	since    time.Time
	busyAt   time.Time // when it was last found to have requests
	stopping bool      // the wait is over, and no later connection resumes it
}

// drain keeps a task that is being deleted running while it may still get connections, and then while it has requests
// from an ingress. Its status does not change. For other tasks the decision is empty.
func (c *Controller) drain(tx *control.Tx, t *v1.Task, s *host.State) (d decision) {
	var vip *v1.VIP
	if !t.Metadata.Deleted.IsZero() {
		vip, _ = control.Get[v1.VIP](tx, t.Spec.Service)
	}
	if !v1.ConnectionDraining(t, vip) || s == nil || s.Phase != host.Running {
		delete(c.draining, t.Metadata.Name)
		return d
	}
	dep := c.departureOf(t, tx.Now())
	if dep.stopping {
		return d
	}
	left := maxDraining - tx.Now().Sub(dep.since)
	if t.Status.Released || left <= 0 {
		left = c.awaitRequests(tx, t, s, vip, dep)
	}
	if left > 0 {
		d.status = t.Status
		d.start(t, s.Attempt, s.Failures)
		d.after = left
	}
	dep.stopping = !d.wanted
	return d
}

func (c *Controller) departureOf(t *v1.Task, now time.Time) *departure {
	if c.draining == nil {
		c.draining = map[string]*departure{}
	}
	maps.DeleteFunc(c.draining, func(_ string, dep *departure) bool { return now.Sub(dep.since).Abs() > time.Hour })
	dep, ok := c.draining[t.Metadata.Name]
	if !ok {
		dep = &departure{since: now}
		c.draining[t.Metadata.Name] = dep
	}
	if now.Before(dep.since) {
		dep.since = now
	}
	return dep
}

// awaitRequests returns when to look again at a task with requests in flight, or 0 if it is to stop now.
func (c *Controller) awaitRequests(tx *control.Tx, t *v1.Task, s *host.State, vip *v1.VIP,
	dep *departure) time.Duration {
	if c.Clients == nil || t.Spec.StopGracePeriod == nil || waitProlongsOutage(t, &vip.Spec) {
		return 0
	}
	now := tx.Now()
	left := min(time.Duration(*t.Spec.StopGracePeriod), maxRequestWait) - now.Sub(dep.since)
	if left <= 0 {
		return 0
	}
	if now.Sub(dep.busyAt).Abs() >= requestPollInterval {
		if !c.hasRequests(tx, s, vip) {
			return 0
		}
		dep.busyAt = now
	}
	return min(left, requestPollInterval)
}

// waitProlongsOutage reports whether nothing serves in place of a task, whose successor may be waiting for it to stop.
func waitProlongsOutage(t *v1.Task, vip *v1.VIPSpec) bool {
	if len(t.Spec.ExclusiveVolumes()) > 0 {
		return true
	}
	servesItsNode := t.Spec.HostNetwork ||
		slices.ContainsFunc(vip.Ports, func(p v1.ServicePort) bool { return p.Publish == v1.PublishHost }) ||
		slices.ContainsFunc(vip.NodePorts, func(p v1.OpenPort) bool { return p.Publish == v1.PublishHost })
	return !slices.ContainsFunc(vip.Backends, func(b v1.Backend) bool {
		return b.Task != t.Metadata.Name && (!servesItsNode || b.Node == t.Spec.Node)
	})
}

// hasRequests reports whether a node is connected to a port of a task that an Ingress routes to. An ingress closes its
// idle connections to a removed backend, so those that remain carry requests.
func (c *Controller) hasRequests(tx *control.Tx, s *host.State, vip *v1.VIP) bool {
	ports := ingressPorts(tx, vip)
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok || len(ports) == 0 {
		return false
	}
	clients := c.Clients(*s, ports)
	return slices.ContainsFunc(control.List[v1.Node](tx), func(n *v1.Node) bool {
		if n.Metadata.Name != c.Node {
			return slices.Contains(clients, v1.MeshAddress(cluster.Spec.TaskNetwork, n.Status.Subnet))
		}
		subnet, err := netip.ParsePrefix(n.Status.Subnet)
		return err == nil && slices.Contains(clients, subnet.Addr().Next()) // the address of the bridge
	})
}

// ingressPorts returns the ports at which the tasks of a service get requests from the ingress.
func ingressPorts(tx *control.Tx, vip *v1.VIP) (ports []int) {
	for _, ing := range control.List[v1.Ingress](tx) {
		var targets []v1.IngressRule
		for _, r := range ing.Spec.Rules {
			targets = append(targets, r.Targets()...)
		}
		for _, r := range targets {
			if r.Service != vip.Metadata.Name {
				continue
			}
			if port, err := r.TargetPort(&vip.Spec); err == nil && !slices.Contains(ports, port) {
				ports = append(ports, port)
			}
		}
	}
	return ports
}
