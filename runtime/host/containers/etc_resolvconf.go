package containers

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
)

// clusterDomain is the domain of services and tasks. Only the node's own name server knows it.
const clusterDomain = "warren"

// inCluster reports whether a search domain is that of a project.
func inCluster(domain string) bool { return strings.HasSuffix(domain, "."+clusterDomain) }

// searchesOwnNamespace reports whether a task has to name any namespace but its own, which is its first search domain.
func searchesOwnNamespace(searches []string) bool {
	return len(searches) > 1 && inCluster(searches[0]) && searches[1] == v1.SearchOwnNamespace
}

// dnsSettingsFile is the file beside a task's own resolv.conf with its DNS settings. It can be found without knowing the task.
const dnsSettingsFile = "dns.json"

// dnsSettings is the content of dnsSettingsFile.
type dnsSettings struct {
	v1.DNS
	HostNetwork bool `json:"hostNetwork,omitempty"`
	// Written has the contents that the node may have left in the file. Any other is the task's.
	// While it is nil, the task cannot have written the file.
	Written []string `json:"written,omitempty"`
}

// WriteResolvConf makes a task known to the node's DNS server, and gives it a resolv.conf.
func (w *EtcWriter) WriteResolvConf(t host.Task, network *host.Attachment) error {
	d := dnsSettings{DNS: t.Template.DNS, HostNetwork: t.Template.HostNetwork}
	w.writing.Lock()
	defer w.writing.Unlock()
	if network.Address.IsValid() && !t.Template.HostNetwork && t.NetworkOf == "" { // the address is its own
		client := host.DNSClient{Service: t.Service, Forwarders: d.Forwarders}
		if i := slices.IndexFunc(d.Searches, inCluster); i >= 0 {
			client.Domain, client.OnlyDomain = d.Searches[i], searchesOwnNamespace(d.Searches)
		}
		if len(d.Forwarders) > 0 && mayHaveOwnLinks(t) {
			client.NetNS = network.NetNS
		}
		if err := client.Write(w.Paths.Run, network.Address.Addr()); err != nil {
			return err
		}
	}
	shared := network.ResolvConf
	if shared == "" {
		return nil
	}
	if t.NetworkOf != "" { // as in Docker, it follows a VPN client to the servers of its tunnel
		owners := filepath.Join(w.Paths.TaskFiles(t.NetworkOf), "resolv.conf")
		if _, err := os.Stat(owners); err == nil {
			network.ResolvConf = owners
			return nil
		}
	}
	network.ResolvConf = filepath.Join(w.Paths.TaskFiles(t.Name), "resolv.conf")
	resetResolvConf(network.ResolvConf)
	return writeResolvConf(network.ResolvConf, shared, d)
}

// mayHaveOwnLinks reports whether a task is on a LAN, or can make a link as a VPN client does.
func mayHaveOwnLinks(t host.Task) bool {
	const netAdmin = "CAP_NET_ADMIN"
	makesLinks := func(c v1.Capabilities) bool { return slices.Contains(c.Of(nil, []string{netAdmin}), netAdmin) }
	inSidecar := slices.ContainsFunc(t.Template.Sidecars, func(c v1.Container) bool { return makesLinks(c.Capabilities) })
	return len(t.Template.LAN) > 0 || t.Template.Privileged || makesLinks(t.Template.Capabilities) || inSidecar
}

// UpdateResolvConf updates the files of all tasks after the shared one has changed.
func (w *EtcWriter) UpdateResolvConf(shared string) {
	w.writing.Lock()
	defer w.writing.Unlock()
	all, _ := filepath.Glob(filepath.Join(w.Paths.Tasks, "*", dnsSettingsFile))
	for _, file := range all {
		var d dnsSettings
		err := osfile.ReadJSON(file, &d)
		if err == nil {
			err = writeResolvConf(filepath.Join(filepath.Dir(file), "resolv.conf"), shared, d)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // it goes with its task
			w.Log.Error(err, "a task still uses the name servers that this node had before", "task", filepath.Base(filepath.Dir(file)))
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
		if searchesOwnNamespace(d.Searches) {
			searches = slices.Concat(projects[:1], projects[2:], searches)
		} else {
			searches = slices.Concat(projects, []string{clusterDomain}, searches)
		}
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

// maxResolvConf is how much is read of a file that a task can fill.
const maxResolvConf = 64 << 10

// writeResolvConf keeps the inode of the file, which the task has mounted.
// As in Docker, it leaves a file alone that the task has changed, as a VPN client does.
func writeResolvConf(path, shared string, d dnsSettings) error {
	text, err := os.ReadFile(shared)
	if err != nil {
		return fmt.Errorf("read resolv.conf of tasks: %w", err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|unix.O_NONBLOCK, 0o644) // the task may have a lease on it
	if err != nil {
		return fmt.Errorf("write resolv.conf: %w", err)
	}
	defer f.Close()
	old, err := io.ReadAll(io.LimitReader(f, maxResolvConf))
	if err != nil {
		return fmt.Errorf("read resolv.conf: %w", err)
	}
	content := resolvConf(string(text), d)
	has, wants := strings.TrimSpace(string(old)), strings.TrimSpace(content)
	isOurs := slices.Contains(d.Written, has)
	isCurrent := isOurs && has == wants
	isEdited := d.Written != nil && !isOurs && has != wants
	if isCurrent || isEdited {
		return nil
	}
	d.Written = []string{wants}
	if has != "" {
		d.Written = append(d.Written, has)
	}
	if err := d.store(filepath.Dir(path)); err != nil {
		return fmt.Errorf("write the task's DNS settings: %w", err)
	}
	// The padding covers the old content, so the file is ours even if warren is killed before it truncates.
	if _, err := f.WriteAt(fmt.Appendf(nil, "%-*s", len(old), content), 0); err != nil {
		return fmt.Errorf("write resolv.conf: %w", err)
	}
	return f.Truncate(int64(len(content)))
}

// resetResolvConf undoes what an earlier attempt has done to the file.
// It keeps the inode if it can, since the tasks that share the network have mounted it.
func resetResolvConf(path string) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC|unix.O_NONBLOCK, 0)
	if err == nil {
		err = errors.Join(f.Chown(os.Geteuid(), os.Getegid()), f.Chmod(0o644), f.Close())
	}
	if err != nil {
		_ = os.Remove(path) // writeResolvConf reports a lasting fault
	}
}

// store needs no sync: the directory does not outlast a boot.
func (d dnsSettings) store(dir string) error {
	data, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return osfile.Replace(filepath.Join(dir, dnsSettingsFile), data, 0o600)
}
