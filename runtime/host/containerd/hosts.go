package containerd

import (
	"os"
	"slices"
	"strings"
)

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
