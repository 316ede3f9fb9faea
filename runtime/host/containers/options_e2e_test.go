//go:build e2e

package containers

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// TestCapabilities reads from the kernel what root, and another user, may do.
func TestCapabilities(t *testing.T) {
	w := newHarness(t)
	cases := map[string]struct {
		user     string
		want     v1.Capabilities
		has, may string // effective, and in reach
	}{
		"more": {"", v1.Capabilities{Add: []string{"NET_ADMIN", "CAP_CHOWN"}}, "00000000a80435fb", "00000000a80435fb"},
		"less": {"", v1.Capabilities{Drop: []string{"CAP_NET_RAW"}}, "00000000a80405fb", "00000000a80405fb"},
		"few":  {"", v1.Capabilities{Drop: []string{"ALL"}, Add: []string{"NET_BIND_SERVICE"}}, "0000000000000400", "0000000000000400"},
		"none": {"", v1.Capabilities{Drop: []string{"ALL"}}, "0000000000000000", "0000000000000000"},
		"web":  {"web", v1.Capabilities{Add: []string{"NET_ADMIN"}}, "0000000000000000", "00000000a80435fb"},
	}
	var all []host.Task
	for name, c := range cases {
		a := task(name, "look")
		a.Template.Capabilities, a.Template.User = c.want, c.user
		all = append(all, a)
	}
	w.set(all...)
	for name, c := range cases {
		w.awaitPhase(name, host.Running)
		l := w.look(name)
		for field, want := range map[string]string{"CapEff": c.has, "CapPrm": c.has, "CapBnd": c.may, "CapInh": "0000000000000000", "CapAmb": "0000000000000000"} {
			if got := statusField(l.Status, field); got != want {
				t.Errorf("%s: %s is %s, want %s", name, field, got, want)
			}
		}
	}
}

// TestSysctls reads them in the task, and asks for one that only the node has.
func TestSysctls(t *testing.T) {
	w := newHarness(t)
	a, b, c := task("a", "sleep"), task("b", "sleep"), task("c", "sleep")
	a.Template.Sysctls = v1.Sysctls{"net.core.somaxconn": "1234", "net.ipv4.ip_unprivileged_port_start": "99", "kernel.msgmax": "9000", "fs.mqueue.msg_max": "12",
		"kernel.sem": "250 32000 100 77"}
	b.Template.Sysctls = v1.Sysctls{"net.core.netdev_max_backlog": "5000"}
	c.Template.Sysctls = v1.Sysctls{"net.core.somaxconn": "many"}
	w.set(a, b, c)
	w.awaitPhase("a", host.Running)
	for file, want := range map[string]string{"net/core/somaxconn": "1234", "net/ipv4/ip_unprivileged_port_start": "99", "kernel/msgmax": "9000",
		"fs/mqueue/msg_max": "12", "kernel/sem": "250 32000 100 77", "net/ipv4/ping_group_range": "0 2147483647"} {
		file = "/proc/sys/" + file
		if got := strings.Join(strings.Fields(w.see("a", file)[file].Text), " "); got != want {
			t.Errorf("%s is %q, want %q", file, got, want)
		}
	}
	if s := w.awaitPhase("b", host.Rejected); !strings.Contains(s.Message, "has net.core.netdev_max_backlog for the whole node only") {
		t.Error(s.Message)
	}
	if s := w.awaitPhase("c", host.Rejected); !strings.Contains(s.Message, "does not accept this value of net.core.somaxconn") {
		t.Error(s.Message)
	}
}

// TestNames reads the files that name hosts and those who know them.
func TestNames(t *testing.T) {
	w := newHarness(t)
	a := task("a", "look")
	a.Template.ExtraHosts = v1.ExtraHosts{"db.example.org:10.1.2.3"}
	a.Template.DNS = v1.DNS{Nameservers: []string{"192.0.2.7"}, Searches: []string{"example.org"}, Options: []string{"ndots:2"}}
	w.set(a)
	w.awaitPhase("a", host.Running)
	l := w.look("a")
	if !strings.Contains(l.Hosts, "\n10.1.2.3\tdb.example.org\n") {
		t.Errorf("hosts: %q", l.Hosts)
	}
	if want := "nameserver 192.0.2.7\nsearch example.org\noptions ndots:2\n"; l.Resolv != want {
		t.Errorf("resolv.conf is %q, want %q", l.Resolv, want)
	}
}

// TestTerminal: the program sees one, or an input that stays open, and its log goes on.
func TestTerminal(t *testing.T) {
	w := newHarness(t)
	plain, open, tty, ends := task("plain", "input"), task("open", "input"), task("tty", "input"), task("ends", "lines", "5000")
	open.Template.Stdin, tty.Template.TTY, ends.Template.TTY = true, true, true
	w.set(plain, open, tty, ends)
	if s := w.awaitPhase("ends", host.Exited); s.ExitCode != 0 || len(w.log("ends")) != 5000 || strings.HasSuffix(w.log("ends")[0].Text, "\r") {
		t.Errorf("%+v, %d lines", s, len(w.log("ends")))
	}
	for name, want := range map[string]string{"plain": "terminal false, the input has ended", "open": "terminal false", "tty": "terminal true"} {
		w.until("output of "+name, func() bool { return strings.Join(texts(w.log(name)), ", ") == want })
	}
}
