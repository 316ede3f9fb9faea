package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	v1 "warren.io/warren/apis/v1"
)

// difference is one from Docker that few programs notice, so it is no warning. The help topic differences has the
// same texts.
type difference struct {
	key     string // with dots, below some path
	applies bool
	text    string
}

// note is a line to which a difference applies.
type note struct {
	file          string
	line          int
	service, text string
}

// The texts of differences that have several keys.
const (
	noteFiles    = "a config or secret is read-only, has mode 0444 and belongs to the task's user; set mode, uid and gid"
	noteCore     = "a task with a secret, or an upload that is stored as one, dumps no core; set ulimits.core"
	noteTmpfs    = "a tmpfs can hold programs, keeps its mode at a restart and belongs to the task's user; set uid and gid"
	noteResolver = "resolv.conf has the cluster's settings, too; end a name with a dot to skip the search domains"
	noteHelper   = "init and health checks use /dev/warren/init; do not call /sbin/docker-init"
	noteSwap     = "a memory limit includes swap, where Docker allows as much again; raise it if the program needs that"
	noteReplicas = "replicas share one virtual IP; tasks.NAME resolves to each of them"
	noteWeight   = "a task's CPU weight is 10 for each 1024 cpu_shares, or else 1024 for each reserved core; " +
		"use only one of the two to rank services"
)

// noteDifferences finds the differences of a converted service.
func (c *serviceConverter) noteDifferences() {
	s, x := c.in, c.spec
	d := cmp.Or(s.Deploy, &types.DeployConfig{})
	_, setsCore := s.Ulimits["core"]
	sharesVIP := s.GetScale() > 1 && d.EndpointMode != "dnsrr"
	movesDevice := slices.ContainsFunc(x.Devices, func(r v1.DeviceRequest) bool { return r.Path != "" })
	c.note(at("services", s.Name), []difference{
		{"configs", len(s.Configs) > 0, noteFiles},
		{"secrets", len(s.Secrets) > 0, noteFiles},
		{"secrets", len(s.Secrets) > 0 && !setsCore, noteCore},
		{"tmpfs", len(s.Tmpfs) > 0, noteTmpfs},
		{"dns_opt", len(s.DNSOpts) > 0, noteResolver},
		{"dns_search", len(s.DNSSearch) > 0, noteResolver},
		{"network_mode", x.HostNetwork, noteResolver},
		{"network_mode", x.HostNetwork, "Warren does not turn routing on; for a VPN server, set net.ipv4.ip_forward=1 on the node"},
		{"networks", len(x.LAN) > 0, "eth0 leads to the cluster; tell the program that the LAN is eth1"},
		{"networks", len(x.Networks)-len(x.LAN) > 1, "one interface serves all networks but macvlan; use eth0 for each"},
		{"init", x.Init, noteHelper},
		{"healthcheck", x.Readiness != nil, noteHelper},
		{"mem_limit", s.MemLimit > 0, noteSwap},
		{"deploy.resources.limits.memory", s.MemLimit == 0 && x.Resources.Limits.Memory > 0, noteSwap},
		{"cpu_shares", x.Resources.CPUShares > 0, noteWeight},
		{"deploy.resources.reservations.cpus", x.Resources.Reservations.CPU > 0, noteWeight},
		{"scale", sharesVIP && s.Scale != nil, noteReplicas},
		{"deploy.replicas", sharesVIP && s.Scale == nil, noteReplicas},
		{"devices", movesDevice, "a device is also at its path on the node; if the program scans /dev, name the device"},
		{"ipc", x.IPCOf != "", "the /dev/shm of another service can hold programs; share it only with one that you trust"},
		{"pre_stop", x.PreStop != nil, "pre_stop runs at an update, too; make it safe to repeat"},
	})
	for _, v := range s.Volumes {
		i := slices.IndexFunc(x.Mounts, func(m v1.Mount) bool { return m.Path == v.Target })
		if i < 0 {
			continue
		}
		m, isAnonymous := x.Mounts[i], v.Type == types.VolumeTypeVolume && v.Source == ""
		c.note(at("services", s.Name, "volumes"), []difference{
			{v.Target, m.Secret != "" && !setsCore, noteCore},
			{v.Target, m.Tmpfs != nil, noteTmpfs},
			{v.Target, isAnonymous, "an anonymous volume outlives delete; to empty it, use volume reset"},
			{v.Target, m.Config != "" && !m.Writable && m.UID == nil, "a read-only upload that everybody may read belongs to " +
				"the task's user, without write bits; after chmod o-r it keeps its owner and mode"},
		})
	}
	for _, f := range s.Configs {
		c.noteFileOfMachine(at("configs", f.Source), c.project.Configs[f.Source].File)
	}
	for _, f := range s.Secrets {
		c.noteFileOfMachine(at("secrets", f.Source), c.project.Secrets[f.Source].File)
	}
}

func (c *serviceConverter) noteFileOfMachine(here []string, file string) {
	_, inside := c.relative(file)
	isOfNode := slices.ContainsFunc(c.spec.Mounts, func(m v1.Mount) bool { return m.HostPath == file })
	c.note(here, []difference{
		{"file", file != "" && !inside && !isOfNode, "the file is read where apply runs; for that of the node, write it in volumes"},
	})
}

func (c *serviceConverter) note(here []string, all []difference) {
	for _, d := range all {
		if !d.applies {
			continue
		}
		below := strings.Split(d.key, ".")
		if strings.Contains(d.key, "/") { // the target of a mount
			below = at(d.key)
		}
		file, line := c.sources.find(slices.Concat(here, below))
		c.noted = append(c.noted, note{file, line, c.in.Name, d.text})
	}
}

// Notes says how some services, by their names in the cluster, differ from Docker beyond the warnings. There
// is one text for each difference and file, with all its lines.
func (p *Project) Notes(services []string) (texts []string) {
	chosen := map[string]bool{}
	for _, name := range services {
		chosen[p.written[name]] = true
	}
	rest := slices.DeleteFunc(slices.Clone(p.notes), func(n note) bool { return !chosen[n.service] })
	slices.SortStableFunc(rest, func(a, b note) int { return cmp.Or(strings.Compare(a.file, b.file), a.line-b.line) })
	for len(rest) > 0 {
		first := rest[0]
		isSame := func(n note) bool { return n.file == first.file && n.text == first.text }
		var lines, names []string
		for _, n := range rest {
			if isSame(n) {
				lines, names = append(lines, strconv.Itoa(n.line)), append(names, n.service)
			}
		}
		slices.Sort(names)
		texts = append(texts, fmt.Sprintf("%s:%s: %s: %s", first.file, strings.Join(slices.Compact(lines), ","),
			strings.Join(slices.Compact(names), ", "), first.text))
		rest = slices.DeleteFunc(rest, isSame)
	}
	return texts
}
