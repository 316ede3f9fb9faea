package get

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// mountLines lists the mounts of a task.
func mountLines(mounts []v1.Mount) [][2]string {
	return ctl.Collect(mounts, func(m v1.Mount) [2]string { return [2]string{"mount", m.Target() + ": " + formatMount(&m)} })
}

func formatMount(m *v1.Mount) string {
	key, ok := m.Source()
	switch {
	case m.Tmpfs != nil && m.Tmpfs.Percent > 0:
		return fmt.Sprintf("memory %d%%", m.Tmpfs.Percent)
	case m.Tmpfs != nil:
		return strings.TrimSpace("memory " + sizeOrEmpty(m.Tmpfs.Size))
	case m.EmptyDir != nil:
		return strings.TrimSpace("emptyDir " + m.EmptyDir.Name + " " + sizeOrEmpty(m.EmptyDir.Size))
	case !ok:
		from := m.HostPath + " of the node"
		if m.Volume != "" {
			from = "volume/" + m.Volume
		}
		if m.Share != nil {
			from += ", " + m.Share.Source + " by " + string(m.Share.Driver)
		}
		from += ctl.When(m.Seed.Follow, ", following secret/"+m.Seed.Secret)
		from += ctl.When(m.Seed.Secret != "" && !m.Seed.Follow, ", filled once from secret/"+m.Seed.Secret)
		from += ctl.When(m.ReadOnly, ", read-only")
		return from
	}
	text := ctl.RefName(key.Kind, key.Name)
	text += ctl.When(m.Key != "", ", key "+m.Key)
	text += ctl.When(m.Extract != "", ", extracted")
	text += ctl.When(m.Writable, ", writable")
	switch m.OnChange {
	case v1.ChangeSignals:
		text += "; a change updates the files and sends " + cmp.Or(m.Signal, "SIGHUP")
	case v1.ChangeSilent:
		text += "; a change updates the files"
	}
	return text
}

func sizeOrEmpty(b meta.Bytes) string {
	if b == 0 {
		return ""
	}
	return v1.Size(b)
}

func formatUlimits(all v1.Ulimits) string {
	return ctl.CommaList(meta.SortedKeys(all), func(name string) string { return fmt.Sprintf("%s %s", name, all[name]) })
}

// dataLines lists the content of a Secret or Config, and the services that use it.
func dataLines(o meta.Object, related []meta.Object) [][2]string {
	out := [][2]string{{"used by", cmp.Or(strings.Join(servicesUsing(o.Key(), related), ", "), "no service")}}
	switch x := o.(type) {
	case *v1.Secret:
		for _, k := range x.Spec.Keys {
			out = append(out, [2]string{"key", fmt.Sprintf("%s: %d bytes, digest %s", k.Name, k.Size, k.Digest)})
		}
	case *v1.Config:
		sizes := map[string]int{}
		for name, text := range x.Spec.Data {
			sizes[name] = len(text)
		}
		for name, blob := range x.Spec.BinaryData {
			sizes[name] = len(blob)
		}
		for _, name := range meta.SortedKeys(sizes) {
			out = append(out, [2]string{"file", fmt.Sprintf("%s: %d bytes", name, sizes[name])})
		}
	}
	return out
}

// servicesUsing returns the services, unfinished jobs and CronJobs that refer to an object.
func servicesUsing(key meta.Key, related []meta.Object) (out []string) {
	for _, name := range v1.WorkloadKinds {
		kind, _ := v1.Kinds.ByName(name)
		for _, o := range printer.SortedByKind(kind, resource.OfKind(kind, related)) {
			if r, ok := o.SpecOf().(meta.Referrer); ok && v1.LiveTemplateOf(o) != nil && slices.Contains(r.References(), key) {
				out = append(out, ctl.RefName(kind.Name, o.Key().Name))
			}
		}
	}
	return out
}

// optionLines lists what a task needs from its node apart from resources.
func optionLines(t *v1.TaskTemplate) [][2]string {
	var capabilities []string
	if list := t.Capabilities.Drop; len(list) > 0 {
		capabilities = append(capabilities, "without "+strings.Join(list, ", "))
	}
	if list := t.Capabilities.Add; len(list) > 0 {
		capabilities = append(capabilities, "with "+strings.Join(list, ", "))
	}
	if t.Privileged {
		capabilities = append(capabilities, "all privileges of root on the node (privileged)")
	}
	namespace := func(onHost bool, owner string) string {
		return ctl.When(onHost, "the node's") + ctl.When(owner != "", "that of service "+owner)
	}
	container := func(c v1.Container) string { return c.Name + " (" + t.ContainerTemplate(&c).Image + ")" }
	return [][2]string{
		{"init containers", ctl.CommaList(t.InitContainers, container)}, {"sidecars", ctl.CommaList(t.Sidecars, container)},
		{"terminal", ctl.When(t.TTY, "yes")}, {"groups", ctl.CommaList(t.SupplementalGroups, func(g v1.Group) string { return string(g) })},
		{"network", namespace(t.HostNetwork, t.NetworkOf) + ctl.When(t.Internal, "internal")},
		{"lan", ctl.CommaList(t.LAN, func(l v1.LANInterface) string {
			return l.Address + ctl.When(l.Parent != "", " on "+l.Parent) + ctl.When(l.Exclusive, " (exclusive)")
		})},
		{"ipc namespace", namespace(t.HostIPC, t.IPCOf)}, {"pid namespace", namespace(t.HostPID, t.PIDOf)},
		{"cpuset", t.Resources.CPUSet},
		{"cpu shares", ctl.When(t.Resources.CPUShares != 0, strconv.FormatInt(t.Resources.CPUShares, 10))},
		{"devices", ctl.CommaList(t.Devices, func(r v1.DeviceRequest) string {
			return r.Class + " " + strconv.Itoa(r.Number()) + ctl.When(r.Path != "", " at "+r.Path)
		})},
		{"device rules", strings.Join(t.DeviceCgroupRules, ", ")},
		{"capabilities", strings.Join(capabilities, ", ")},
		{"sysctls", ctl.CommaList(meta.SortedKeys(t.Sysctls), func(name string) string { return name + "=" + string(t.Sysctls[name]) })},
		{"extra hosts", strings.Join(t.ExtraHosts, ", ")}, {"dns", t.DNS.String()},
		{"logging", describeLogging(t.Logging)},
	}
}

func describeLogging(l v1.Logging) string {
	if l.Disabled {
		return "disabled"
	}
	size := ctl.When(l.MaxSize != 0, ", maxSize "+l.MaxSize.String())
	files := ctl.When(l.MaxFiles != 0, ", maxFiles "+strconv.Itoa(l.MaxFiles))
	rate := ctl.When(l.MaxRate != 0, ", maxRate "+l.MaxRate.String())
	return strings.TrimPrefix(size+files+rate, ", ")
}

// formatDeviceCounts returns the number of devices per class, without classes for single CDI devices.
func formatDeviceCounts(all map[string]int) string {
	classes := slices.DeleteFunc(meta.SortedKeys(all), func(class string) bool { return strings.Contains(class, "=") })
	return ctl.CommaList(classes, func(class string) string { return class + " " + strconv.Itoa(all[class]) })
}

// formatPlacement returns the placement rules of a service or job.
func formatPlacement(p v1.Placement) string {
	words := p.Constraints
	if len(p.Spread) > 0 {
		words = append(words[:len(words):len(words)], "spread over "+strings.Join(p.Spread, ", "))
	}
	if p.MaxPerNode > 0 {
		words = append(words[:len(words):len(words)], fmt.Sprintf("at most %d per node", p.MaxPerNode))
	}
	return strings.Join(words, "; ")
}

// serviceVIPLines returns the address and ports of a service.
func (d describer) serviceVIPLines(service string) [][2]string {
	if vip, ok := d.find(v1.VIPKind, service).(*v1.VIP); ok {
		return vipLines(&vip.Spec)
	}
	return nil
}

func vipLines(v *v1.VIPSpec) [][2]string {
	if len(v.Ports)+len(v.NodePorts) == 0 && v.AllPortsAddress == "" {
		return nil
	}
	address, leads := cmp.Or(v.VirtualIP(), "none; clients choose a task"), formatBackends(v.Backends)
	if len(v.Unready) > 0 {
		leads = formatBackends(v.Unready) + "; none is ready"
	}
	leads += ctl.When(v.Affinity == v1.AffinityClientIP, "; each client stays with the same one")
	return [][2]string{{"address", address}, {"ports", formatPorts(v)}, {"back-ends", leads}}
}

// formatPorts lists the ports and their targets: 80 to 8080 (8000 on every node).
func formatPorts(v *v1.VIPSpec) string {
	var out []string
	if v.AllPortsAddress != "" {
		out = append(out, "all"+ctl.When(len(v.Networks) > 0, " (for tasks on "+strings.Join(v.Networks, " or ")+")"))
	}
	for _, p := range v.Ports {
		text := strconv.Itoa(p.Port)
		text += ctl.When(p.Protocol != v1.TCP, "/"+string(p.Protocol))
		text += ctl.When(p.TargetPort != p.Port, " to "+strconv.Itoa(p.TargetPort))
		switch p.Publish {
		case v1.PublishHost:
			text += fmt.Sprintf(" (%d on nodes that run a task)", p.HostPort)
		case v1.PublishCluster:
			text += fmt.Sprintf(" (%d on every node)", p.HostPort)
		}
		out = append(out, text)
	}
	for _, n := range v.NodePorts {
		where := n.String() + " on every node"
		switch {
		case n.HostPort == 0:
			where = fmt.Sprintf("not published: no free port from %d to %d", v1.FirstChosenPort, v1.LastChosenPort)
		case n.Publish == v1.PublishHost:
			where = n.String() + " on nodes that run a task"
		case n.IsIPv6Only():
			where = n.String() + " on nodes with ipv6-publish"
		case n.HostIP != "":
			where = n.String() + " on nodes with that address"
		}
		out = append(out, fmt.Sprintf("%s (%s)", v1.FormatPortRange(n.TargetPort, n.Count), where))
	}
	return strings.Join(out, ", ")
}

// maxNamedBackends limits the names in one line.
const maxNamedBackends = 5

func formatBackends(all []v1.Backend) string {
	if len(all) == 0 {
		return "none: no task is ready, connections are refused"
	}
	var out []string
	for i, b := range all {
		if i == maxNamedBackends {
			out = append(out, fmt.Sprintf("and %d more", len(all)-i))
			break
		}
		out = append(out, fmt.Sprintf("%s (%s on %s)", b.Task, b.Address, b.Node))
	}
	return strings.Join(out, ", ")
}

// PeerColumns are the columns about the connection between two nodes.
var PeerColumns = []string{"WAY", "ENDPOINT", "HANDSHAKE", "RECEIVED", "SENT", "RTT", "MTU"}

// fetchPeers asks a node, or with "" the connected one, how it reaches the others. It returns nothing if that fails.
func fetchPeers(ctx context.Context, s *client.Store, node string) []host.PeerState {
	ctx, cancel := context.WithTimeout(ctx, ctl.NodeTimeout)
	defer cancel()
	if node != "" {
		ctx = client.WithNode(ctx, node)
	}
	u, err := s.Host.Usage(ctx)
	if err != nil {
		return nil
	}
	return u.Peers
}

// PeerCells returns the values of PeerColumns.
func PeerCells(p host.PeerState, now time.Time) []string {
	way := "direct"
	switch {
	case p.Silent:
		way = "silent"
	case p.Relayed:
		way = "relayed"
	}
	out := []string{way, "", "", v1.Size(meta.Bytes(p.Received)), v1.Size(meta.Bytes(p.Sent)), "", ctl.CountOrEmpty(int64(p.MTU))}
	if p.Endpoint.IsValid() {
		out[1] = p.Endpoint.String()
	}
	if !p.Handshake.IsZero() {
		out[2] = v1.Age(p.Handshake, now)
	}
	if p.RTT > 0 {
		out[5] = p.RTT.Round(10 * time.Microsecond).String()
	}
	return out
}

// printPeers prints how a node reaches the others.
func printPeers(p *ctl.Program) {
	t := printer.Table{append([]string{"PEER"}, PeerColumns...)}
	for _, x := range p.Peers {
		t = append(t, append([]string{x.Name}, PeerCells(x, p.Now())...))
	}
	printer.Section(p, t)
}

// addPeerColumns adds to a table of nodes how the connected node reaches them.
func addPeerColumns(p *ctl.Program, t printer.Table, prefix string) printer.Table {
	if len(p.Peers) == 0 {
		return t
	}
	t[0] = append(t[0], PeerColumns...)
	for i, line := range t[1:] {
		cells := make([]string, len(PeerColumns))
		if at := slices.IndexFunc(p.Peers, func(x host.PeerState) bool { return prefix+x.Name == line[0] }); at >= 0 {
			cells = PeerCells(p.Peers[at], p.Now())
		}
		t[i+1] = append(line, cells...)
	}
	return t
}
