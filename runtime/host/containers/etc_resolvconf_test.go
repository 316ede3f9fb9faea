package containers

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/layout"
)

func TestResolvConf(t *testing.T) {
	const shared = "nameserver 10.0.1.1\nsearch warren lan\noptions ndots:1 timeout:2 attempts:3\n"
	for _, c := range []struct {
		name string
		dns  v1.DNS
		want string
	}{
		{"domains keep the node's server and services", v1.DNS{Searches: []string{"example.org", "example.net"}},
			"nameserver 10.0.1.1\nsearch warren example.org example.net\noptions ndots:1 timeout:2 attempts:3\n"},
		{"a project comes first, and replaces no domain", v1.DNS{Searches: []string{"shop.warren"}},
			"nameserver 10.0.1.1\nsearch shop.warren warren lan\noptions ndots:1 timeout:2 attempts:3\n"},
		{"a namespace searches no other", v1.DNS{Searches: []string{"shop.warren", v1.SearchOwnNamespace}},
			"nameserver 10.0.1.1\nsearch shop.warren lan\noptions ndots:1 timeout:2 attempts:3\n"},
		{"a project and a domain", v1.DNS{Searches: []string{"shop.warren", "example.org"}},
			"nameserver 10.0.1.1\nsearch shop.warren warren example.org\noptions ndots:1 timeout:2 attempts:3\n"},
		{"an option replaces its namesake", v1.DNS{Options: []string{"ndots:5", "use-vc"}},
			"nameserver 10.0.1.1\nsearch warren lan\noptions timeout:2 attempts:3 ndots:5 use-vc\n"},
		{"other servers know no services", v1.DNS{Nameservers: []string{"9.9.9.9", "1.1.1.1"}},
			"nameserver 9.9.9.9\nnameserver 1.1.1.1\nsearch lan\noptions ndots:1 timeout:2 attempts:3\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := resolvConf(shared, dnsSettings{DNS: c.dns}); got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

// A task with a resolv.conf of its own has the node's present name servers, too, in the file that it has mounted; also one that an earlier run
// of ours has started.
func TestResolvConfFollowsTheNode(t *testing.T) {
	run := t.TempDir()
	shared := filepath.Join(run, "resolv.conf")
	w := &EtcWriter{Paths: layout.Paths{Run: run, Tasks: filepath.Join(run, "tasks")}}
	own := w.Paths.TaskFiles("web-1-1")
	put := func(text string) {
		if err := errors.Join(os.MkdirAll(own, 0o755), os.WriteFile(shared, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	put("nameserver 192.0.2.1\nnameserver 192.0.2.2\nsearch lan\n")
	task, att := host.Task{Name: "web-1-1"}, host.Attachment{ResolvConf: shared}
	task.Template.DNS = v1.DNS{Options: []string{"ndots:2"}}
	if err := w.WriteResolvConf(task, &att); err != nil {
		t.Fatal(err)
	}
	before, err := os.Stat(att.ResolvConf)
	if err != nil {
		t.Fatal(err)
	}
	put("nameserver 192.0.2.3\n")
	(&EtcWriter{Paths: w.Paths}).UpdateResolvConf(shared)
	if got, _ := os.ReadFile(att.ResolvConf); string(got) != "nameserver 192.0.2.3\noptions ndots:2\n" {
		t.Errorf("%q", got)
	}
	if after, err := os.Stat(att.ResolvConf); err != nil || !os.SameFile(before, after) {
		t.Errorf("the file was replaced (%v): the task does not see the change", err)
	}
}

func TestExtraHosts(t *testing.T) {
	att := host.Attachment{Gateway: netip.MustParseAddr("10.0.1.1")}
	got := extraHosts(&v1.TaskTemplate{ExtraHosts: v1.ExtraHosts{"db:10.1.2.3", "six:fd00::1", "node:host-gateway"}}, att)
	if want := "10.1.2.3\tdb\nfd00::1\tsix\n10.0.1.1\tnode\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
