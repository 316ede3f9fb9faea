package network

import (
	"net/netip"
	"reflect"
	"testing"

	"warren.io/warren/runtime/host"
)

var other = host.Neighbour{Name: "other", Address: netip.MustParseAddr("10.0.0.2")}

// newExchange returns an exchange with one peer, and the types of the messages that it has sent.
func newExchange() (*Neighbours, *string) {
	sent := ""
	e := &Neighbours{OnChange: func() {}, Send: func(_ netip.Addr, message []byte) { sent += string(message[:1]) }}
	e.ExchangeReports(&host.NodeReport{}, []host.Neighbour{other})
	return e, &sent
}

func TestTrafficToPeerThatNeverAnswers(t *testing.T) {
	for name, c := range map[string]struct {
		disconnected, subscribed, doubtful bool
		path                               Path
		want                               string
	}{
		"connected":  {path: Local},
		"doubtful":   {doubtful: true, want: "P"},
		"subscribed": {subscribed: true, want: "RRRRR"},
		"remote":     {disconnected: true, want: "SSSSS"},
		"local":      {disconnected: true, path: Local, want: "SSSSSSSS"},
		"silent":     {disconnected: true, path: Silent},
	} {
		e, sent := newExchange()
		if c.subscribed {
			e.Receive(other.Address, []byte{typeSubscribe})
		}
		for range 8 {
			e.ExchangeReports(nil, []host.Neighbour{{Name: other.Name, Address: other.Address, Doubtful: c.doubtful}})
			e.Tick(c.disconnected, func(string) Path { return c.path })
		}
		if *sent != c.want {
			t.Errorf("%s: sent %q, want %q", name, *sent, c.want)
		}
	}
}

func TestReportsLastWhileDisconnected(t *testing.T) {
	e, _ := newExchange()
	remote := func(string) Path { return Remote }
	want := host.NodeReport{Blocked: true, Tasks: []host.TaskReport{{Replica: 7, Address: other.Address, Ready: true}}}
	message := encodeReport(want)
	e.Tick(true, remote)
	for _, m := range [][]byte{message, nil, message[:1], message[:5], []byte("unknown")} {
		e.Receive(other.Address, m)
	}
	e.Receive(other.Address.Next(), encodeReport(host.NodeReport{}))
	if got := e.ExchangeReports(nil, []host.Neighbour{other}); !reflect.DeepEqual(got[other.Name], want) {
		t.Errorf("reports = %v, want %v", got, want)
	}
	e.Tick(false, remote)
	e.Receive(other.Address, message)
	if got := e.ExchangeReports(nil, []host.Neighbour{other}); len(got) > 0 {
		t.Errorf("reports = %v with managers, want none", got)
	}
}

func TestReportFollowsRestartAndStop(t *testing.T) {
	for _, path := range []Path{Local, Remote} {
		self := host.Neighbour{Name: "self", Address: other.Address.Next()}
		var reporter *Neighbours
		e, _ := newExchange()
		e.Send = func(_ netip.Addr, message []byte) { reporter.Receive(self.Address, message) }
		start := func(tasks ...host.TaskReport) {
			reporter = &Neighbours{Send: func(_ netip.Addr, message []byte) { e.Receive(other.Address, message) }}
			reporter.ExchangeReports(&host.NodeReport{Tasks: tasks}, []host.Neighbour{self})
		}
		check := func(when string, ticks int, want ...host.TaskReport) {
			for range ticks {
				e.Tick(true, func(string) Path { return path })
			}
			if got := e.ExchangeReports(nil, []host.Neighbour{other})[other.Name].Tasks; !reflect.DeepEqual(got, want) {
				t.Fatalf("path %d, %s: tasks = %v, want %v", path, when, got, want)
			}
		}
		unready, ready := host.TaskReport{Address: other.Address}, host.TaskReport{Address: other.Address, Ready: true}
		start(unready)
		for range renewTicks {
			check("unchanged", 1, unready)
		}
		start()
		check("restarted without the task", adverseTicks)
		start(ready)
		check("restarted with the task", adverseTicks, ready)
		reporter = &Neighbours{}
		check("stopped", renewTicks+maxAttempts)
	}
}
