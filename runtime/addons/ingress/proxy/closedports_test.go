package proxy

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestClosedPortIsReported(t *testing.T) {
	m, open := newMachine(t), startTask(t, says("ok")).address
	s, _ := m.startWarren("1")
	late := netip.AddrPortFrom(m.plain.Addr(), 18445)
	reportOf := func(r host.Route) string {
		m.apply(s, host.IngressConfig{Routes: []host.Route{r}})
		return fmt.Sprint(s.Ingress().ClosedPorts)
	}
	expect(t, "a new route", reportOf(to(late)), "map[http://web:18445:Recently]")
	expect(t, "beside a task that listens", reportOf(to(late, open)), "map[]")
	expect(t, "without that task", reportOf(to(late)), "map[http://web:18445:Recently]")
	guarded := to(open)
	guarded.Steps = &host.RouteSteps{Rule: v1.IngressRule{ForwardAuth: &v1.IngressForwardAuth{Service: "login"}},
		AuthBackends: []netip.AddrPort{netip.AddrPortFrom(late.Addr(), 18446)}}
	expect(t, "forwardAuth", reportOf(guarded), "map[http://login:18446:Recently]")

	expect(t, "a slow task", reportOf(to(late)), "map[http://web:18445:Recently]")
	defer must(net.Listen("tcp", late.String())).Close()
	eventually(t, "it is found without a request", func() bool { return len(s.Ingress().ClosedPorts) == 0 })
}

func TestHowLongAPortIsClosed(t *testing.T) {
	for _, c := range []struct {
		hasAccepted bool
		refused     time.Duration
		want        v1.ClosedPort
	}{
		{false, 0, v1.ClosedRecently},
		{true, 0, ""},
		{true, listenGap, v1.ClosedRecently},
		{false, listenGrace, v1.ClosedLong},
		{true, listenGrace, v1.ClosedLong},
	} {
		var check listenCheck
		check.hasAccepted.Store(c.hasAccepted)
		check.refusedSince.Store(uptime() - int64(c.refused))
		expect(t, fmt.Sprint(c), string(check.closed()), string(c.want))
	}
}
