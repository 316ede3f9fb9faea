package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
)

// clusterDomain is the domain of services and tasks. Only the node's own name server knows it.
const clusterDomain = "warren"

// inCluster reports whether a search domain is that of a project.
func inCluster(domain string) bool { return strings.HasSuffix(domain, "."+clusterDomain) }

// extraHosts returns the lines of /etc/hosts that a task adds.
func extraHosts(t *v1.TaskTemplate, network host.Attachment) string {
	var b strings.Builder
	for _, line := range t.ExtraHosts {
		name, address, _ := strings.Cut(line, ":")
		if address == v1.HostGateway {
			address = network.Gateway.String()
		}
		fmt.Fprintf(&b, "%s\t%s\n", address, name)
	}
	return b.String()
}

// resolvConfs are the resolv.conf files of tasks, which are derived from a shared one.
type resolvConfs struct {
	*env
	writing sync.Mutex
}

// dnsSettingsFile is the file beside a task's own resolv.conf with its DNS settings. It can be found without knowing the task.
const dnsSettingsFile = "dns.json"

// dnsSettings is the content of dnsSettingsFile.
type dnsSettings struct {
	v1.DNS
	HostNetwork bool `json:"hostNetwork,omitempty"`
	// Written has the contents that the node may have left in the file. Any other is the task's.
	// It is nil for a new file, and for the read-only one of an earlier release.
	Written []string `json:"written,omitempty"`
}

// writeResolvConf makes a task known to the node's DNS server, and gives it a resolv.conf.
func (r *resolvConfs) writeResolvConf(t host.Task, network *host.Attachment) error {
	d := dnsSettings{DNS: t.Template.DNS, HostNetwork: t.Template.HostNetwork}
	r.writing.Lock()
	defer r.writing.Unlock()
	if network.Address.IsValid() && !t.Template.HostNetwork && t.NetworkOf == "" { // the address is its own
		client := host.DNSClient{Service: t.Service, Forwarders: d.Forwarders}
		if i := slices.IndexFunc(d.Searches, inCluster); i >= 0 {
			client.Domain = d.Searches[i]
		}
		if err := client.Write(r.paths.Run, network.Address.Addr()); err != nil {
			return err
		}
	}
	shared := network.ResolvConf
	if shared == "" {
		return nil
	}
	if t.NetworkOf != "" { // as in Docker, it follows a VPN client to the servers of its tunnel
		owners := filepath.Join(r.paths.TaskFiles(t.NetworkOf), "resolv.conf")
		if _, err := os.Stat(owners); err == nil {
			network.ResolvConf = owners
			return nil
		}
	}
	network.ResolvConf = filepath.Join(r.paths.TaskFiles(t.Name), "resolv.conf")
	resetResolvConf(network.ResolvConf)
	return writeResolvConf(network.ResolvConf, shared, d)
}

// UpdateResolvConf updates the files of all tasks after the shared one has changed.
func (r *resolvConfs) UpdateResolvConf(shared string) {
	r.writing.Lock()
	defer r.writing.Unlock()
	all, _ := filepath.Glob(filepath.Join(r.paths.Tasks, "*", dnsSettingsFile))
	for _, file := range all {
		var d dnsSettings
		err := osfile.ReadJSON(file, &d)
		if err == nil {
			err = writeResolvConf(filepath.Join(filepath.Dir(file), "resolv.conf"), shared, d)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // it goes with its task
			r.log.Error(err, "a task still uses the name servers that this node had before", "task", filepath.Base(filepath.Dir(file)))
		}
	}
}

// resolvConf returns the shared file with the settings of a task in place of its own.
func resolvConf(shared string, d dnsSettings) string {
	var servers, searches, options []string
	for line := range strings.Lines(shared) {
		switch f := strings.Fields(line); {
		case len(f) < 2:
		case f[0] == "nameserver":
			servers = append(servers, f[1])
		case f[0] == "search", f[0] == "domain":
			searches = f[1:]
		case f[0] == "options":
			options = append(options, f[1:]...)
		}
	}
	ownServer := slices.Contains(searches, clusterDomain) && len(d.Nameservers) == 0
	if ownServer && d.HostNetwork {
		servers = append(servers, host.LoopbackDNS)
	}
	if len(d.Nameservers) > 0 {
		servers = d.Nameservers
	}
	if slices.ContainsFunc(d.Searches, func(s string) bool { return !inCluster(s) }) {
		searches = d.Searches
	}
	searches = slices.DeleteFunc(slices.Clone(searches), func(s string) bool { return s == clusterDomain || inCluster(s) })
	if ownServer { // first the services of a project, then all services, then the other domains
		projects := slices.DeleteFunc(slices.Clone(d.Searches), func(s string) bool { return !inCluster(s) })
		searches = slices.Concat(projects, []string{clusterDomain}, searches)
	}
	options = slices.DeleteFunc(options, func(old string) bool {
		name, _, _ := strings.Cut(old, ":")
		return slices.ContainsFunc(d.Options, func(o string) bool { return o == name || strings.HasPrefix(o, name+":") })
	})
	var b strings.Builder
	for _, s := range servers {
		b.WriteString("nameserver " + s + "\n")
	}
	for _, line := range [][]string{append([]string{"search"}, searches...), slices.Concat([]string{"options"}, options, d.Options)} {
		if len(line) > 1 {
			b.WriteString(strings.Join(line, " ") + "\n")
		}
	}
	return b.String()
}
