package dns

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// zone is the domain of all services. Tasks search it first, so that `web` is enough.
const zone = "warren."

// table has the names and addresses of all services.
type table struct {
	mu       sync.RWMutex // read-locked while a question is answered
	services map[string]*service
	aliases  map[string][]string   // names of services by alias, in order
	byAddr   map[netip.Addr]string // names by address
	networks []netip.Prefix        // whose addresses only this server can resolve to names
}

// service has the answers about one service. It is immutable.
type service struct {
	name  string
	vip   netip.Addr // invalid if it has none
	ports []v1.ServicePort
	tasks []task // that get the requests for the service
	named []task // with those on blocked nodes, which their peers still have to find
	// aliases are more names of the service. taskAliases are those of them that stand for its tasks.
	aliases, taskAliases []string
	allPorts             bool   // its own tasks get their own address instead of the virtual IP
	hostname             string // with which the host names of its tasks begin, if they are numbered
	networks             []string
	lan                  []v1.LANInterface
	replicated           bool // known to have several replicas, ready or not
}

// task is a task that is ready, or whose service publishes it anyway.
type task struct {
	name string // within its service: web-3, or its full name in a service without slots
	slot string // the same, unless name is its numbered host name
	full string // its full name
	addr netip.Addr
}

func newTable(all []host.Service, networks []netip.Prefix) *table {
	t := &table{services: make(map[string]*service, len(all)), byAddr: map[netip.Addr]string{}, aliases: map[string][]string{}, networks: networks}
	t.update(all, nil)
	return t
}

// update replaces some services and removes others. An address may move from one to another.
func (t *table) update(some []host.Service, gone []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range gone {
		t.remove(name)
	}
	for _, h := range some {
		t.remove(h.Name)
	}
	for _, h := range some {
		if _, ok := dns.IsDomainName(h.Name); ok { // a..b is a valid name of a service, but not of a domain
			s := newService(h)
			t.services[h.Name] = s
			for _, a := range s.aliases {
				t.aliases[a] = append(t.aliases[a], s.name)
				slices.Sort(t.aliases[a])
			}
			s.forEachAddress(func(a netip.Addr, name string) { t.byAddr[a] = name })
		}
	}
}

func (t *table) remove(name string) {
	if s := t.services[name]; s != nil {
		delete(t.services, name)
		for _, a := range s.aliases {
			t.aliases[a] = slices.DeleteFunc(t.aliases[a], func(n string) bool { return n == name })
			if len(t.aliases[a]) == 0 {
				delete(t.aliases, a)
			}
		}
		s.forEachAddress(func(a netip.Addr, name string) {
			if t.byAddr[a] == name {
				delete(t.byAddr, a)
			}
		})
	}
}

func newService(h host.Service) *service {
	s := &service{name: h.Name, ports: h.Ports, aliases: slices.Concat(h.Aliases, h.TaskAliases), taskAliases: h.TaskAliases,
		allPorts: h.AllPortsAddress != "", hostname: h.HostnamePrefix, lan: h.LAN}
	s.networks, s.replicated = h.Networks, h.SourceNAT != nil && !h.SourceNAT.Outgoing
	s.vip, _ = netip.ParseAddr(h.Address)
	published, blocked := h.Backends, h.Blocked
	if len(h.Peers) > 0 {
		published, blocked = h.Peers, nil
	}
	for i, b := range slices.Concat(published, blocked) {
		if a, err := netip.ParseAddr(b.Address); err == nil {
			k := task{name: slotName(h.Name, b), slot: slotName(h.Name, b), full: b.Task, addr: a}
			if s.hostname != "" && b.Slot > 0 {
				k.name = s.hostname + "-" + strconv.Itoa(b.Slot-1)
			}
			if s.hostname == s.name { // web-1 cannot be both the first and the second replica
				k.slot = k.name
			}
			s.named = append(s.named, k)
			if i < len(published) {
				s.tasks = s.named
			}
		}
	}
	return s
}

// forEachAddress calls do for all addresses of a service, with their names.
func (s *service) forEachAddress(do func(a netip.Addr, name string)) {
	if s.vip.IsValid() {
		do(s.vip, s.name+"."+zone)
	}
	for _, k := range s.named {
		do(k.addr, k.name+"."+s.name+"."+zone)
	}
}

// find returns what a name stands for: a service as such (with its virtual IP), or some of its tasks. The name is in lower case, with the final dot.
func (t *table) find(name string) (found target, known nameStatus) {
	if name == zone {
		return target{zone: zone}, exists
	}
	if found, ok := t.findInCluster(name); ok {
		return found, exists
	}
	short, inZone := strings.CutSuffix(name, "."+zone)
	short = strings.TrimSuffix(short, ".")
	for end := len(short); end > 0; { // names of services and tasks may contain dots
		end = strings.LastIndexByte(short[:end], '.')
		s := t.services[short[end+1:]]
		if s == nil || !found.parse(s, short, short[:max(end, 0)]) {
			continue
		}
		if found.zone = zone; inZone {
			return found, exists
		}
		found.zone = s.name + "."
		if found.ambiguous || strings.Contains(s.name, ".") {
			return found, upstreamFirst
		}
		return found, exists
	}
	if t.findByOtherName(short, &found) || inZone && t.findByDockerName(short, &found) {
		if found.zone = zone; inZone {
			return found, exists
		}
		found.zone = short[strings.LastIndexByte(short, '.')+1:] + "."
		return found, upstreamFirst
	}
	if inZone {
		return target{zone: zone}, missing
	}
	return target{}, notOurs
}

// findByOtherName looks up a name that ends with a project's name for a service, or with an alias.
func (t *table) findByOtherName(name string, found *target) bool {
	if s, before := t.projectService(name); s != nil && found.parse(s, name, before) {
		return true
	}
	for rest, more := name, true; more; _, rest, more = strings.Cut(rest, ".") {
		if s := t.aliased(rest); s != nil && found.parse(s, name, strings.TrimSuffix(name[:len(name)-len(rest)], ".")) {
			return true
		}
	}
	return strings.HasSuffix(name, "."+defaultNamespace) && t.findInNamespace(name, found)
}

// projectService finds a service of a project, which has a domain of its own: db.shop is the service shop-db. Names in Compose files may contain '_'.
func (t *table) projectService(name string) (s *service, before string) {
	labels := strings.Split(name, ".")
	last := len(labels) - 1
	if last < 1 {
		return nil, ""
	}
	own := strings.Trim(strings.ReplaceAll(labels[last-1], "_", "-"), "-")
	return t.services[labels[last]+"-"+own], strings.Join(labels[:last-1], ".")
}

// aliased finds a service by an alias. In the domain of a project, as in db.shop, an alias of one of its services goes before others.
func (t *table) aliased(name string) *service {
	if at := strings.LastIndexByte(name, '.'); at > 0 {
		project := strings.Trim(strings.ReplaceAll(name[at+1:], "_", "-"), "-") + "-"
		for _, s := range t.aliases[name[:at]] {
			if strings.HasPrefix(s, project) {
				return t.services[s]
			}
		}
	}
	return t.firstAliased(name)
}

// firstAliased returns the first service by name that has an alias, or nil.
func (t *table) firstAliased(name string) *service {
	if all := t.aliases[name]; len(all) > 0 {
		return t.services[all[0]]
	}
	return nil
}

// nameStatus is the result of looking up a name.
type nameStatus int

const (
	notOurs nameStatus = iota // not in our zone
	missing                   // in our zone, and does not exist
	exists
	upstreamFirst // exists, unless upstream servers know the same name
)

// target is what a name stands for.
type target struct {
	zone      string // for the SOA of an answer without records
	service   *service
	perTask   bool // the addresses of its tasks, not the virtual IP
	tasks     []task
	ports     []v1.ServicePort // for its SRV records
	onLAN     netip.Addr       // if valid, the client gets this address instead of one in the cluster
	ambiguous bool             // may be the name of a task, but none is ready: home-server.home, if there is a service home
}

// isTaskAlias reports whether a name of the service, with or without its project, stands for its tasks.
func (s *service) isTaskAlias(name string) bool {
	inProject := name[:max(strings.LastIndexByte(name, '.'), 0)]
	return slices.Contains(s.taskAliases, name) || slices.Contains(s.taskAliases, inProject)
}

// parse parses what precedes the service in a name: [_PORT.][_PROTOCOL.][tasks|SLOT|TASK]. It reports whether such a name exists.
func (g *target) parse(s *service, name, before string) bool {
	*g = target{service: s, tasks: s.tasks, ports: s.ports}
	g.perTask = !s.vip.IsValid()
	if s.isTaskAlias(strings.TrimPrefix(name[len(before):], ".")) {
		g.perTask, g.tasks = true, s.named
	}
	var ports []string
	for strings.HasPrefix(before, "_") {
		var label string
		label, before, _ = strings.Cut(before, ".")
		ports = append(ports, label)
	}
	return (before == "" || g.selectTasks(before)) && g.selectPorts(ports)
}

// selectTasks selects all tasks or one. A task that is not ready now has a name without addresses: if the name disappeared, that would be cached.
func (g *target) selectTasks(name string) bool {
	g.perTask = true
	if name == "tasks" {
		g.tasks = g.service.named
		return true
	}
	g.tasks = nil
	for _, k := range g.service.named {
		if k.name == name || k.slot == name || k.full == name {
			g.tasks = []task{k}
		}
	}
	number, begins := strings.CutPrefix(name, g.service.name+"-")
	if !begins && g.service.hostname != "" {
		number, begins = strings.CutPrefix(name, g.service.hostname+"-")
	}
	g.ambiguous = g.tasks == nil && strings.Trim(number, "-0123456789") != ""
	return g.tasks != nil || begins
}

// slotName returns the name of a task within its service, which its replacement gets, too.
func slotName(service string, b v1.Backend) string {
	if b.Slot == 0 {
		return b.Task
	}
	return service + "-" + strconv.Itoa(b.Slot)
}
