package shortage

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestConnections(t *testing.T) {
	scanner, pc := netip.MustParseAddr("10.0.1.2"), netip.MustParseAddr("192.0.2.7")
	tasks := map[netip.Addr]Task{scanner: {Name: "scan-1-1", Service: "scan"}}
	c, now := Connections{TaskAt: func(a netip.Addr) Task { return tasks[a] }}, time.Now()
	for _, step := range []struct {
		name             string
		after            time.Duration
		used, size       int
		clients          []netip.Addr
		offender, ending string
	}{
		{name: "no limit", used: 5000},
		{name: "busy", used: 950, size: 1000},
		{"a task", Interval, 999, 1000, []netip.Addr{scanner, pc, scanner, scanner}, "scan", "from task scan-1-1"},
		{"just after", Interval, 10, 1000, nil, "scan", "from task scan-1-1"},
		{name: "over", after: aftermath, used: 10, size: 1000},
		{"another machine", Interval, 1000, 1000, []netip.Addr{pc}, "", "from 192.0.2.7"},
		{"nobody alone", aftermath, 1000, 1000, []netip.Addr{pc, scanner}, "", "connections fail"},
	} {
		now = now.Add(step.after)
		c.Sample = func() []netip.Addr { return step.clients }
		s := c.Observe(now, step.used, step.size)
		if s.Acute != (step.ending != "") || s.Offender != step.offender || !strings.HasSuffix(s.Message, step.ending) {
			t.Errorf("%s: %+v", step.name, s)
		}
	}
}
