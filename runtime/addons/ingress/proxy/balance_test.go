package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
)

// refusing returns an address at which nothing listens. The port stays reserved by a connection from it.
func refusing(t *testing.T) netip.AddrPort {
	l := listenTCP()
	t.Cleanup(func() { _ = l.Close() })
	return netip.MustParseAddrPort(dialRaw(t, l.Addr().String()).LocalAddr().String())
}

func TestRequestsOfOneConnectionAreBalanced(t *testing.T) {
	dead := refusing(t)
	p := startProxy(t, defaultLimits, to(startTask(t, says("a")).address, dead, startTask(t, says("b")).address))
	c, counts := dialRaw(t, p.plain), map[string]int{}
	for range 30 {
		counts[summary(must(c.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n!")))]++
	}
	expect(t, "answers", fmt.Sprint(counts), "map[200 a!:15 200 b!:15]")
	if p.table.Load().backends[backendKey{AddrPort: dead}].avoidedTill.Load() == 0 {
		t.Error("the dead backend is not avoided")
	}
	p.set(to(dead))
	expect(t, "without a live backend", p.client(t, "http").do("GET", "/", nil), "502 502 Bad Gateway: no task of the service has answered\n")
	s := p.stats()
	var timed uint64
	for _, n := range s.Durations {
		timed += n
	}
	expect(t, "stats", fmt.Sprint(s.Requests, timed, s.Connections), "map[shop:[0 30 0 0 1]] 31 2")
}

func TestAvoidedBackendIsTriedAgainByOneRequest(t *testing.T) {
	a, b := &backend{}, &backend{}
	r := &route{backends: []*backend{a, b}}
	picks := func() (n int) {
		for range 10 {
			if r.nextBackend(nil) == a {
				n++
			}
		}
		return n
	}
	a.avoidedTill.Store(uptime() + int64(time.Hour))
	avoided, lastResort := picks(), r.nextBackend([]*backend{b}) == a
	a.avoidedTill.Store(1)
	probes := picks()
	a.answered()
	expect(t, "picks", fmt.Sprint(avoided, lastResort, probes, picks()), "0 true 1 5")
}

func TestOnlyIdempotentRequestsAreSentTwice(t *testing.T) {
	var seen atomic.Int64
	crash := func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		seen.Add(1)
		panic(http.ErrAbortHandler)
	}
	c := startProxy(t, defaultLimits, to(startTask(t, crash).address, startTask(t, crash).address, startTask(t, crash).address)).client(t, "http")
	for _, x := range []struct {
		method, body string
		want         int64
	}{{"GET", "", 2}, {"DELETE", "", 2}, {"POST", "", 1}, {"POST", "x", 1}, {"PUT", "x", 1}} {
		expect(t, x.method, c.do(x.method, "/", strings.NewReader(x.body)), "502 ")
		if got := seen.Swap(0); got != x.want {
			t.Errorf("%s with body %q was sent %d times, want %d", x.method, x.body, got, x.want)
		}
	}
}

func TestRequestToAVanishedBackendGoesToAnother(t *testing.T) {
	t.Parallel()
	l := listenTCP()
	defer l.Close()
	p := startProxy(t, defaultLimits, to(addressOf(l)))
	c, answer := p.client(t, "http"), make(chan string)
	go func() { answer <- c.do("GET", "/", nil) }()
	conn := must(l.AcceptTCP())
	defer conn.Close()
	must(http.ReadRequest(bufio.NewReader(conn)))
	must(io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nfirst"))
	expect(t, "before", await(t, "it is answered", answer), "200 first")
	dropPackets(t, conn)
	_ = l.Close()
	p.set(to(addressOf(l), startTask(t, says("other")).address))
	for range 2 {
		expect(t, "after", c.do("GET", "/", nil), "200 other")
	}
}

// Each old task is killed as soon as the change is applied.
func TestRolloutFailsNoRequest(t *testing.T) {
	for _, h2c := range []bool{false, true} {
		l := defaultLimits
		l.settle = hangGuard
		tasks := []*task{startTask(t, says("")), startTask(t, says(""))}
		routes := func() host.Route {
			r := to(tasks[0].address, tasks[1].address)
			r.H2C = h2c
			return r
		}
		p := startProxy(t, l, routes())
		load := startLoad(t, p.plain)
		for i := range 20 {
			load.more()
			old := tasks[i%2]
			tasks[i%2] = startTask(t, says(""))
			p.set(routes())
			old.kill()
		}
		load.stop()
	}
}

func TestRemovedBackendFinishesItsRequests(t *testing.T) {
	arrived, release, answer, applied := make(chan bool), make(chan bool), make(chan string), make(chan bool)
	old := startTask(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			arrived <- true
			<-release
		}
		fmt.Fprint(w, "old")
	})
	l := defaultLimits
	l.settle = hangGuard
	p := startProxy(t, l, to(old.address))
	c := p.client(t, "h2")
	go func() { answer <- c.do("GET", "/slow", nil) }()
	await(t, "the request arrives", arrived)
	expect(t, "before", c.do("GET", "/", nil), "200 old")
	next := to(startTask(t, says("new")).address)
	go func() { p.set(next); close(applied) }()
	eventually(t, "the idle connection is closed", func() bool { return old.connections.Load() == 1 })
	expect(t, "after", c.do("GET", "/", nil), "200 new")
	select {
	case <-applied:
		t.Error("the change was reported while a request was in flight")
	default:
	}
	close(release)
	expect(t, "in flight", await(t, "it is answered", answer), "200 old")
	await(t, "the change is applied", applied)
	eventually(t, "all connections are closed", func() bool { return old.connections.Load() == 0 })
}

func TestAffinity(t *testing.T) {
	r := to(startTask(t, says("a")).address, startTask(t, says("b")).address, refusing(t))
	r.Affinity = true
	c := startProxy(t, defaultLimits, r).client(t, "http")
	first := c.do("GET", "/", nil)
	expect(t, "first", first, "200 ")
	slices.Reverse(r.Backends)
	other := startProxy(t, defaultLimits, r).client(t, "h2")
	for range 4 {
		expect(t, "again", c.do("GET", "/", nil), first)
		expect(t, "at another node", other.do("GET", "/", nil), first)
	}

	three := &route{backends: []*backend{{address: "10.0.1.2:80"}, {address: "10.0.1.3:80"}, {address: "10.0.2.2:80"}}}
	two, counts := &route{backends: three.backends[:2]}, map[*backend]int{}
	for i := range 900 {
		client := fmt.Sprintf("192.0.%d.%d", i/250, i%250)
		b := three.backendFor(client, nil)
		if counts[b]++; b != three.backends[2] && two.backendFor(client, nil) != b {
			t.Errorf("%s has moved, although its backend has stayed", client)
		}
	}
	for _, b := range three.backends {
		if counts[b] < 250 {
			t.Errorf("%s has %d of 900 clients", b.address, counts[b])
		}
	}
}

// net/http would repeat this on a connection that was used before.
func TestIdempotencyKeyDoesNotRepeatAPOST(t *testing.T) {
	keys := make(chan string, 10)
	b := startTask(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			keys <- r.Header.Get("Idempotency-Key") + r.Header.Get("X-Idempotency-Key")
			panic(http.ErrAbortHandler)
		}
	})
	c := dialRaw(t, startProxy(t, defaultLimits, to(b.address)).plain)
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		expect(t, "GET", summary(must(c.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n"))), "200 ")
		expect(t, "POST", summary(must(c.send("POST / HTTP/1.1\r\nHost: a\r\n"+name+": 7\r\n\r\n"))), "502 ")
		if expect(t, name, await(t, "it arrives", keys), "7"); len(keys) > 0 {
			t.Fatalf("a POST with %s was sent again", name)
		}
	}
}
