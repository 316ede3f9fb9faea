package dockerapi

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/policy/composename"
)

const hostNetwork = "host"

func networkID(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte("network "+name))) }

func driverOf(name string) string {
	if name == hostNetwork {
		return hostNetwork
	}
	return "bridge"
}

// isNetwork reports whether a reference is the name of a network, also as Compose writes it, or its ID.
func isNetwork(name, ref string) bool {
	return name == ref || name == composename.Label(ref) || len(ref) >= shortID && strings.HasPrefix(networkID(name), ref)
}

// address is invalid unless the container has one of its own now. That of an ended task may be another's already.
func (r replica) address() (address netip.Addr) {
	if r.hasProcess() && !r.object.Spec.HostNetwork {
		address, _ = netip.ParseAddr(r.object.Status.Address)
	}
	return address
}

// endpoints returns the networks of a container. It has the same address in all of them.
func (r replica) endpoints() map[string]*network.EndpointSettings {
	all := map[string]*network.EndpointSettings{}
	for _, name := range r.networks {
		e := &network.EndpointSettings{NetworkID: networkID(name), IPAddress: r.address(),
			Aliases: append([]string{r.labels[composename.ServiceLabel]}, r.aliases...)}
		if e.IPAddress.IsValid() && r.on.subnet.IsValid() {
			e.Gateway, e.IPPrefixLen = r.on.subnet.Addr().Next(), r.on.subnet.Bits()
		}
		all[name] = e
	}
	return all
}

// networks returns those that the workloads name. A network is no object, and exists only by that.
func (c *catalog) networks() (all []network.Network) {
	names := map[string]bool{}
	for _, w := range c.workloads {
		for _, name := range w.networks {
			names[name] = true
		}
	}
	for _, name := range meta.SortedKeys(names) {
		all = append(all, network.Network{Name: name, ID: networkID(name), Scope: "local", Driver: driverOf(name), EnableIPv4: true,
			IPAM: network.IPAM{Driver: "default", Config: []network.IPAMConfig{}}, Options: map[string]string{}, Labels: map[string]string{}})
	}
	return all
}

// isDangling reports whether Docker would prune a network.
func (c *catalog) isDangling(n network.Network) bool {
	for _, t := range c.tasks {
		if t.hasProcess() && slices.Contains(c.workloadOf(t.slot).networks, n.Name) {
			return false
		}
	}
	return n.Name != hostNetwork
}

func networkFilters(c *catalog) map[string]filter[network.Network] {
	return map[string]filter[network.Network]{
		"dangling": whether(c.isDangling),
		"name":     matching(func(n network.Network) []string { return []string{n.Name} }),
		"id":       matching(func(n network.Network) []string { return []string{n.ID} }),
		"driver":   where(func(n network.Network, driver string) bool { return n.Driver == driver }),
		"scope":    where(func(n network.Network, scope string) bool { return n.Scope == scope }),
		"label":    where(func(n network.Network, label string) bool { return hasLabel(n.Labels, label) }),
		"type":     where(func(n network.Network, kind string) bool { return (n.Name == hostNetwork) == (kind == "builtin") }),
	}
}

func (a *API) listNetworks(w *response, req *http.Request) error {
	seen, err := a.readAll(req.Context())
	if err != nil {
		return err
	}
	wanted, err := parseFilters(req, networkFilters(seen))
	if err != nil {
		return err
	}
	out := []network.Summary{}
	for _, n := range seen.networks() {
		if wanted.match(n) {
			out = append(out, network.Summary{Network: n})
		}
	}
	return writeJSON(w, out)
}

func (a *API) inspectNetwork(w *response, req *http.Request) error {
	seen, err := a.readAll(req.Context())
	if err != nil {
		return err
	}
	ref, all := req.PathValue("ref"), seen.networks()
	i := slices.IndexFunc(all, func(n network.Network) bool { return isNetwork(n.Name, ref) })
	if i < 0 {
		return notFound("network " + ref + " not found")
	}
	out := network.Inspect{Network: all[i], Containers: map[string]network.EndpointResource{}}
	for _, r := range seen.replicas() {
		if r.state == container.StateRunning && slices.Contains(r.networks, out.Name) {
			e := r.endpoints()[out.Name]
			out.Containers[r.id] = network.EndpointResource{Name: r.containerName, IPv4Address: netip.PrefixFrom(e.IPAddress, e.IPPrefixLen)}
		}
	}
	return writeJSON(w, out)
}
