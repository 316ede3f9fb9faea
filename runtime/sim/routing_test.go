package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	agentnetwork "warren.io/warren/controllers/agent/network"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network"
)

// routingSite is a cluster whose nodes reserve addresses, and exchange reports over metered links.
type routingSite struct {
	*Cluster
	t        *testing.T
	routers  []*router
	loss     int // of messages, in thousandths
	messages int
}

type router struct {
	*node
	disk     memLedger
	pool     *network.AddressPool
	exchange *network.Neighbours
	blocked  []v1.Blockage
}

func (r *router) Blocked(host.Needs) ([]v1.Blockage, error) { return r.blocked, nil }

func (r *router) enqueue(controller string) {
	r.engine.Enqueue(controller, "")
	r.engine.TakeRequests()
	r.activate()
}

// eachRoutingSite runs a test on three nodes, each with a task of the service web.
func eachRoutingSite(t *testing.T, test func(*routingSite)) {
	for seed := range uint64(5) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			c := Config{Seed: seed, Nodes: 3, Managers: 3, Lag: 50 * time.Millisecond, StepTime: time.Second}
			s := &routingSite{Cluster: New(c), t: t}
			for _, n := range s.nodes {
				s.addRouter(n)
			}
			s.wait(5 * time.Second)
			s.deploy("web", "hello:1", 3)
			settle(t, s.Cluster, time.Minute)
			test(s)
		})
	}
}

func (s *routingSite) addRouter(n *node) {
	r := &router{node: n, disk: memLedger{records: map[string][]byte{}}}
	s.routers = append(s.routers, r)
	reroute := func() { r.enqueue(agentnetwork.ServiceProxyName) }
	n.machine.OnChange = func() {
		n.changed()
		reroute()
	}
	n.equip = func(a *equipment) {
		r.pool = network.OpenAddressPool(&r.disk, logr.Discard())
		r.exchange = &network.Neighbours{OnChange: reroute, Send: func(to netip.Addr, m []byte) { s.send(r, to, m) }}
		n.machine.ChooseAddress = r.pool.Choose
		a.Admission.Addresses, a.Neighbours, a.Firewall = r.pool, r.exchange, r
	}
	n.boot()
	var tick func()
	tick = func() {
		if !n.off {
			r.exchange.Tick(n.cut, func(string) network.Path { return network.Remote })
			_ = r.pool.Save(&r.disk) // fails while the disk is full
		}
		s.timers.set(s.now.Add(network.NeighboursInterval), tick)
	}
	tick()
}

func (s *routingSite) send(from *router, to netip.Addr, message []byte) {
	s.messages++
	if s.chance(s.loss) {
		return
	}
	s.timers.set(s.now.Add(s.upTo(s.Lag)), func() {
		for _, r := range s.routers {
			if r.machine.MeshConfig.Address == to && !r.off {
				r.exchange.Receive(from.machine.MeshConfig.Address, message)
			}
		}
	})
}

func (s *routingSite) wait(d time.Duration) { run(s.t, s.Cluster, d) }

func (s *routingSite) deploy(name, image string, replicas int, constraints ...string) {
	put(s.t, s.Cluster, Service(name, image, replicas, func(svc *v1.Service) {
		svc.Spec.Ports = []v1.ServicePort{{Port: 80}}
		svc.Spec.Readiness = &v1.Readiness{TCP: &v1.TCPCheck{Port: 80}}
		svc.Spec.Placement.Constraints = constraints
	}))
}

// checkRoutes compares the tasks that answer for a service at a node, each as SERVICE@NODE.
func (s *routingSite) checkRoutes(from int, service string, want ...string) {
	s.t.Helper()
	var got []string
	services := s.nodes[from].machine.Services
	i := slices.IndexFunc(services, func(x host.Service) bool { return x.Name == service })
	for _, b := range services[i].Backends {
		machine := s.byName[b.Node].machine
		for _, task := range machine.Running() {
			if state, _ := machine.Container(task); state.Address.String() == b.Address {
				name, _, _ := strings.Cut(task, "-")
				got = append(got, name+"@"+b.Node)
			}
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s routes %s to %q, want %q", s.nodes[from].name, service, got, want)
	}
}

func TestRoutingByOutdatedAddresses(t *testing.T) {
	eachRoutingSite(t, func(s *routingSite) {
		const onSecond = "node.name == n002"
		s.loss = 1000 // so that no node hears from its neighbours
		for _, name := range []string{"old", "db", "cache"} {
			s.deploy(name, "hello:1", 1, onSecond)
			s.wait(10 * time.Second)
		}
		s.Cut(0, time.Hour)
		s.deploy("old", "hello:1", 0, onSecond)
		s.wait(time.Minute)

		s.routers[1].disk.full = true
		s.Reboot(1, 2*time.Second)
		for _, name := range s.nodes[1].machine.Names() { // as an orderly shutdown does
			s.nodes[1].machine.RemoveContainer(name)
		}
		s.deploy("new", "hello:1", 3, onSecond)
		s.wait(time.Minute)
		s.checkRoutes(0, "db", "db@n002")
		s.checkRoutes(0, "cache", "cache@n002")
		s.checkRoutes(0, "old")
	})
}

func TestRoutingFollowsUpdatesWhileCutOff(t *testing.T) {
	eachRoutingSite(t, func(s *routingSite) {
		s.deploy("db", "hello:1", 1, "node.name == n002")
		s.wait(10 * time.Second)
		s.Cut(0, time.Hour)
		s.deploy("db", "hello:2", 1, "node.name == n002")
		s.wait(time.Minute)
		s.checkRoutes(0, "db", "db@n002")
	})
}

func TestRoutingWithoutManagers(t *testing.T) {
	eachRoutingSite(t, func(s *routingSite) {
		if s.messages > 0 {
			s.t.Fatalf("%d messages while there are managers, want none", s.messages)
		}
		s.loss = 100
		s.managers.KillAll(time.Hour)
		s.wait(30 * time.Second)
		s.nodes[1].machine.StepTime = func() time.Duration { return 30 * time.Second }
		s.FailReadiness(1)
		s.wait(15 * time.Second)
		s.checkRoutes(0, "web", "web@n001", "web@n003")
		s.wait(30 * time.Second)
		s.checkRoutes(0, "web", "web@n001", "web@n002", "web@n003")

		s.messages, s.loss = 0, 0
		s.wait(5 * time.Minute)
		if s.messages > 2*len(s.nodes) {
			s.t.Errorf("%d messages in five idle minutes, want one renewal from each node, and its answer", s.messages)
		}
	})
}

func TestRoutingAroundBlockedNode(t *testing.T) {
	eachRoutingSite(t, func(s *routingSite) {
		block := func(blocked ...v1.Blockage) {
			s.routers[1].blocked = blocked
			s.routers[1].enqueue(agentnetwork.BlockagesName)
			s.wait(10 * time.Second)
		}
		s.deploy("db", "hello:1", 1, "node.name == n002")
		block(v1.Blockage{Traffic: v1.TrafficTasks})
		s.checkRoutes(0, "web", "web@n001", "web@n003")
		s.checkRoutes(1, "web", "web@n001", "web@n002", "web@n003")
		s.checkRoutes(0, "db", "db@n002")
		block(v1.Blockage{Traffic: v1.TrafficImages})
		s.checkRoutes(0, "web", "web@n001", "web@n002", "web@n003")
	})
}
