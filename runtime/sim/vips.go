package sim

import (
	"errors"
	"fmt"
	"hash/crc32"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// maxStaleRoute is how long a connected node may route connections to a task that takes none, while there is a working leader.
const maxStaleRoute = 10 * time.Second

// addresses checks who has which address, and where connections go.
type addresses struct {
	w       *Cluster
	vips    map[string]*v1.VIP
	given   map[string]string    // the owner of each address and subnet
	unready map[string]time.Time // when a task stopped taking connections, by name
	// inOrder, if set, requires that no task is stopped while any node routes connections to it.
	inOrder bool
}

// vip checks that a service keeps its address, and that no other service has it.
func (c *addresses) vip(v *v1.VIP) {
	old := c.vips[v.Metadata.Name]
	if old != nil && old.Metadata.UID == v.Metadata.UID && old.Spec.Turn >= v.Spec.Turn {
		c.w.fail("%s: changed, and its turn went from %d to %d", v.Key(), old.Spec.Turn, v.Spec.Turn)
	}
	if old != nil && old.Metadata.UID == v.Metadata.UID {
		was, is := held(old), held(v)
		if !inNetwork(c.w.check.times.ServiceNetwork, was[0]) {
			was[0] = ""
		}
		for i := range min(len(was), len(is)) {
			if was[i] != "" && is[i] != "" && was[i] != is[i] {
				c.w.fail("%s: had %s, and has %s", v.Key(), was[i], is[i])
			}
		}
	}
	c.vipGone(v.Metadata.Name)
	c.vips[v.Metadata.Name] = v
	for _, address := range held(v) {
		c.give(address, v.Key())
	}
}

func inNetwork(network, address string) bool {
	p, _ := netip.ParsePrefix(network)
	a, _ := netip.ParseAddr(address)
	return p.Contains(a)
}

// held returns what only one VIP may have: its address, which may be "", and the ports that were chosen for it.
func held(v *v1.VIP) []string {
	all := []string{v.Spec.VirtualIP()}
	for _, n := range v.Spec.NodePorts {
		for i := 0; n.Chosen && n.HostPort != 0 && i < n.Count; i++ {
			all = append(all, fmt.Sprint("port ", n.HostPort+i))
		}
	}
	return all
}

func (c *addresses) vipGone(name string) {
	if old := c.vips[name]; old != nil {
		for _, address := range held(old) {
			delete(c.given, address)
		}
	}
	delete(c.vips, name)
}

// give records the owner of an address or subnet.
func (c *addresses) give(address string, to meta.Key) {
	if has, ok := c.given[address]; address != "" && ok && has != to.String() {
		c.w.fail("%s: was given %s, which %s has", to, address, has)
	}
	if address != "" {
		c.given[address] = to.String()
	}
}

// vacate releases the addresses of changed tasks before a commit is checked, since another task may have got them.
func (c *checker) vacate(changes []store.Change) {
	for _, ch := range changes {
		if old := c.tasks[ch.Key.Name]; ch.Key.Kind == v1.TaskKind.Name && serves(old) {
			delete(c.given, old.Status.Address)
		}
	}
}

// occupy records the addresses of tasks after a commit.
func (c *addresses) occupy(changes []store.Change) {
	for _, ch := range changes {
		if t, ok := ch.Object.(*v1.Task); ok && serves(t) {
			c.give(t.Status.Address, ch.Key)
		}
	}
}

func serves(t *v1.Task) bool { return t != nil && live(t) && t.Status.Ready }

// serves records when a task stopped taking connections.
func (c *addresses) serves(old, t *v1.Task) {
	if serves(old) && !serves(t) {
		c.unready[old.Metadata.Name] = c.w.now
	}
}

// checkRouting checks where a node routes connections.
func (c *checker) checkRouting(n *node) {
	l := c.w.managers.leader
	if l.cut || l.asleep || l.gone || l.fenced {
		return
	}
	for _, since := range []time.Time{l.began, l.woke, l.linked} {
		if c.w.now.Sub(since) < maxStaleRoute {
			return
		}
	}
	for _, s := range n.machine.Services {
		for _, b := range s.Backends {
			if since := c.unready[b.Task]; !serves(c.tasks[b.Task]) && c.w.now.Sub(since) > maxStaleRoute {
				c.w.fail("%s leads connections to %s, which has not taken any for %s", n.name, b.Task, c.w.now.Sub(since))
			}
		}
	}
}

// leaves is called when a process is asked to stop.
func (c *addresses) leaves(from *node, task string) {
	if !c.inOrder {
		return
	}
	c.leavesIngress(from, task)
	for _, n := range c.w.nodes {
		for _, s := range n.machine.Services {
			for _, b := range s.Backends {
				if b.Task == task {
					c.w.fail("%s stops %s while %s leads connections to it", from.name, task, n.name)
				}
			}
		}
	}
}

// checkVIPs compares the VIPs in the store and on all machines with the ready tasks.
func (c *convergence) checkVIPs() error {
	var want []host.Service
	for _, name := range meta.SortedKeys(c.services) {
		v := c.vips[name]
		if v == nil || (v.Spec.Address == "") != (len(c.services[name].Spec.Ports) == 0) {
			return fmt.Errorf("Service/%s: its VIP is %+v", name, v)
		}
		if err := c.checkNames(c.services[name], v); err != nil {
			return fmt.Errorf("%s: %w: %+v", v.Key(), err, v.Spec)
		}
		want = append(want, host.Service{Name: name, VIPSpec: v.Spec})
		want[len(want)-1].Address = v.Spec.VirtualIP()
		for _, b := range v.Spec.Backends {
			if t := c.tasks[b.Task]; !serves(t) || t.Status.Address != b.Address || t.Spec.Node != b.Node {
				return fmt.Errorf("%s leads to %+v, which is not so", v.Key(), b)
			}
		}
		if ready := c.count(name, serves); len(v.Spec.Backends) != min(ready, v1.MaxBackends) {
			return fmt.Errorf("%s leads to %d tasks of %d that are ready", v.Key(), len(v.Spec.Backends), ready)
		}
	}
	for _, n := range c.w.nodes {
		if len(n.machine.Services)+len(want) > 0 && !reflect.DeepEqual(n.machine.Services, want) {
			return fmt.Errorf("%s leads connections elsewhere than it should: %+v, want %+v", n.name, n.machine.Services, want)
		}
	}
	return c.checkIngresses()
}

// checkNames checks what a VIP has beside its address and its ready tasks.
func (c *convergence) checkNames(svc *v1.Service, v *v1.VIP) error {
	isStale := func(b v1.Backend) bool {
		t := c.tasks[b.Task]
		return t == nil || !live(t) || t.Status.Address != b.Address
	}
	switch x := &v.Spec; {
	case v1.HasAllPorts(svc) != (x.AllPortsAddress != ""):
		return errors.New("its address for all ports is not as the service asks")
	case len(x.NodePorts) != len(svc.Spec.NodePorts) || slices.ContainsFunc(x.NodePorts, func(n v1.OpenPort) bool { return n.HostPort == 0 }):
		return errors.New("its nodePorts are not those of the service")
	case slices.ContainsFunc(slices.Concat(x.Unready, x.Peers), isStale):
		return errors.New("it lists a task that is gone")
	case len(x.Unready) > 0 && len(x.Backends) > 0:
		return errors.New("it leads to tasks that are not ready, although some are")
	case svc.Spec.PublishUnready && len(x.Peers) < len(x.Backends) || !svc.Spec.PublishUnready && len(x.Peers) > 0:
		return errors.New("its peers are not as the service asks")
	}
	return nil
}

// reach adds ways to reach a service. It draws no random numbers, which would change what each seed does.
func (w scenario) reach(s *v1.Service) {
	ways := crc32.ChecksumIEEE(fmt.Append(nil, w.Seed, w.now.UnixNano()))
	if ways&1 != 0 {
		s.Metadata.Annotate(v1.AnnotationAllPorts, "true")
	}
	if ways&2 != 0 {
		s.Spec.NodePorts = []v1.NodePort{{TargetPort: 80, Count: 1}, {TargetPort: 5000, Count: 20}}
	}
	if s.Spec.PublishUnready = ways&4 != 0; ways&8 != 0 {
		s.Spec.Networks = []string{"shop"}
	}
}
