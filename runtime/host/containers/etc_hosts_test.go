package containers

import "testing"

func TestHostsWithHostNetwork(t *testing.T) {
	const own, plc = "10.0.1.1\tbox\n", "192.0.2.7\tplc\n"
	for name, c := range map[string]struct{ machine, extra, want string }{
		"no file":           {"", "", loopbackHosts + own},
		"its name is known": {loopbackHosts + "127.0.1.1 Box # me", "", loopbackHosts + "127.0.1.1\tBox\n"},
		"other names":       {"# box\n" + plc, "", loopbackHosts + plc + own},
		"extraHosts win":    {"192.0.2.1 plc hmi\n", plc, loopbackHosts + "192.0.2.1\thmi\n" + plc + own},
		"its name is extra": {"", "127.0.0.1\tbox\n", loopbackHosts + "127.0.0.1\tbox\n"},
	} {
		if got := mergeHosts(c.machine, own, c.extra); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
