package containers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
)

// This file writes /etc/hosts, /etc/hostname and /etc/resolv.conf of containers.

// EtcWriter writes the files of the containers of one host.
type EtcWriter struct {
	Paths layout.Paths
	Log   logr.Logger

	writing sync.Mutex // for the resolv.conf files, which are derived from a shared one
}

// WriteHosts writes the files with host names. name is the host name of the task.
func (w *EtcWriter) WriteHosts(t host.Task, name string, network host.Attachment) error {
	names := name
	if short, _, _ := strings.Cut(name, "."); short != name {
		names += " " + short
	}
	if t.Template.Domainname != "" {
		names = name + "." + t.Template.Domainname + " " + names
	}
	own := lanHosts(&t.Template, names) + network.Address.Addr().String() + "\t" + names + "\n"
	hosts := hostsFile(own, extraHosts(&t.Template, network), t.Template.HostNetwork)
	for file, text := range map[string]string{"hosts": hosts, "hostname": name + "\n"} {
		if err := os.WriteFile(filepath.Join(w.Paths.TaskFiles(t.Name), file), []byte(text), 0o644); err != nil {
			return fmt.Errorf("write %s file: %w", file, err)
		}
	}
	return nil
}

// lanHosts returns lines for /etc/hosts. Programs advertise the first address of their host name.
func lanHosts(t *v1.TaskTemplate, names string) (lines string) {
	for _, l := range t.LAN {
		address, _, _ := strings.Cut(l.Address, "/")
		lines += address + "\t" + names + "\n"
	}
	return lines
}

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

const loopbackHosts = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n"

// hostsFile returns the /etc/hosts of a task, from the line with its own names and those of its extraHosts.
func hostsFile(own, extra string, hostNetwork bool) string {
	if !hostNetwork {
		return loopbackHosts + own + extra
	}
	machine, _ := os.ReadFile("/etc/hosts") // a machine may have none
	return mergeHosts(string(machine), own, extra)
}

// mergeHosts lets names mean what they mean on the machine, as in Docker, unless extraHosts has them.
// localhost and the task's own names resolve even if the machine does not list them.
func mergeHosts(machine, own, extra string) string {
	listed := withoutHosts(machine, extra) + extra
	return withoutHosts(loopbackHosts, machine) + listed + withoutHosts(own, listed)
}

// withoutHosts returns the entries of a hosts file without the names that another one has.
func withoutHosts(file, other string) string {
	taken := map[string]bool{}
	for line := range strings.Lines(other) {
		_, names := parseHostsLine(line)
		for _, name := range names {
			taken[strings.ToLower(name)] = true
		}
	}
	var out strings.Builder
	for line := range strings.Lines(file) {
		address, names := parseHostsLine(line)
		names = slices.DeleteFunc(names, func(name string) bool { return taken[strings.ToLower(name)] })
		if len(names) > 0 {
			out.WriteString(address + "\t" + strings.Join(names, " ") + "\n")
		}
	}
	return out.String()
}

func parseHostsLine(line string) (address string, names []string) {
	entry, _, _ := strings.Cut(line, "#")
	if fields := strings.Fields(entry); len(fields) > 1 {
		return fields[0], fields[1:]
	}
	return "", nil
}
