package dns

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"
)

// queryTimeout is a little less than the 2 s after which our tasks ask again. Tests have more time, since a busy machine may take longer.
var queryTimeout = 1800 * time.Millisecond

const (
	// silentTimeout replaces queryTimeout if no server has answered the last question: the link is probably down, and a quick failure is better than
	// waiting.
	silentTimeout = 300 * time.Millisecond
	// lateAnswerTimeout is how long an answer is still accepted, for those who ask again.
	lateAnswerTimeout = 5 * time.Second
	nextServerDelay   = 700 * time.Millisecond // until the next server is asked, if the first has not answered
	attemptsPerServer = 2                      // each
	// maxFlights limits the number of different questions in flight.
	maxFlights = 500
)

// forwarder forwards questions to the host's servers, and caches their answers.
type forwarder struct {
	upstream upstream
	cache    cache
	// asksTask means that the task may have made the answers up.
	asksTask bool

	mu      sync.Mutex
	flights map[flightKey]*flight
}

// flightKey includes the protocol, since an answer by TCP may be longer.
type flightKey struct {
	question
	net string
}

// flight is a question in flight, shared by all who ask it.
type flight struct {
	done   chan struct{}
	answer *dns.Msg // valid when done; nil: no server has answered
}

// resolve returns the answer to a question, or nil if there is none in time.
func (f *forwarder) resolve(r *dns.Msg, net string) (answer *dns.Msg, cached bool) {
	servers, changed := f.upstream.current()
	if changed {
		f.cache.clear() // another network may have other names
	}
	key := flightKey{keyOf(r), net}
	if m := f.cache.get(key.question, time.Now()); m != nil {
		return m, true
	}
	wait := queryTimeout
	if f.upstream.isSilent() {
		wait = silentTimeout
	}
	fl := f.join(key, servers)
	if fl == nil {
		return nil, false
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-fl.done:
		if fl.answer == nil {
			return nil, false
		}
		return fl.answer.Copy(), false
	case <-timer.C:
		return nil, false
	}
}

func keyOf(r *dns.Msg) question {
	q := r.Question[0]
	opt := r.IsEdns0()
	return question{strings.ToLower(q.Name), q.Qtype, q.Qclass, opt != nil && opt.Do(), r.CheckingDisabled}
}

// join starts a flight, or returns the one for the same question; nil if there are too many. So a server that forwards to us in turn causes one
// question, not a loop.
func (f *forwarder) join(key flightKey, servers []route) *flight {
	f.mu.Lock()
	defer f.mu.Unlock()
	if fl := f.flights[key]; fl != nil {
		return fl
	}
	if len(f.flights) >= maxFlights {
		return nil
	}
	if f.flights == nil {
		f.flights = map[flightKey]*flight{}
	}
	fl := &flight{done: make(chan struct{})}
	f.flights[key] = fl
	go func() {
		fl.answer = f.queryServers(key, servers)
		if fl.answer != nil {
			f.cache.put(key.question, fl.answer, time.Now())
		}
		f.mu.Lock()
		delete(f.flights, key)
		f.mu.Unlock()
		close(fl.done)
	}()
	return fl
}

// serverAnswer is the answer of one server.
type serverAnswer struct {
	server route
	answer *dns.Msg // nil: none, or an invalid one
}

// queryServers asks the servers one after the other, the next one sooner if one has failed, and returns the first good answer. If all have answered
// and none is good, it returns the last answer.
func (f *forwarder) queryServers(key flightKey, servers []route) (last *dns.Msg) {
	ctx, cancel := context.WithTimeout(context.Background(), lateAnswerTimeout)
	defer cancel()
	landings := make(chan serverAnswer, attemptsPerServer*len(servers))
	next := time.NewTimer(0)
	defer next.Stop()
	for sent, back, answers := 0, 0, 0; back < cap(landings) && answers < len(servers); {
		select {
		case <-next.C:
			if sent < cap(landings) {
				to := servers[sent%len(servers)]
				go func() { landings <- serverAnswer{to, exchange(ctx, key, to)} }()
				sent++
				next.Reset(nextServerDelay)
			}
		case l := <-landings:
			back++
			if l.answer != nil {
				f.upstream.answered(l.server)
				last = l.answer
				if isFinal(last) {
					return last
				}
				answers++
			}
			next.Reset(0)
		case <-ctx.Done():
			back = cap(landings)
		}
	}
	if last == nil {
		f.upstream.answered(route{})
	}
	return last
}

// isFinal reports whether no other server would know better.
func isFinal(m *dns.Msg) bool { return m.Rcode == dns.RcodeSuccess || m.Rcode == dns.RcodeNameError }

// exchange asks one server, from a random port and with a random ID, so that answers cannot be forged.
func exchange(ctx context.Context, key flightKey, to route) *dns.Msg {
	m := new(dns.Msg)
	m.Id, m.RecursionDesired, m.CheckingDisabled = dns.Id(), true, key.raw
	m.Question = []dns.Question{{Name: key.name, Qtype: key.kind, Qclass: key.class}}
	if key.dnssec {
		m.SetEdns0(dns.DefaultMsgSize, true)
	}
	c := dns.Client{Net: key.net, Timeout: lateAnswerTimeout, UDPSize: dns.DefaultMsgSize, Dialer: to.dialer()}
	conn, err := c.DialContext(ctx, to.server.String())
	if err != nil {
		return nil
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	answer, _, err := c.ExchangeWithConnContext(ctx, m, conn)
	if err != nil || check(m, answer) != nil {
		return nil
	}
	dropOPT(answer)
	return answer
}

// check returns an error if answer does not belong to the question.
func check(asked, answer *dns.Msg) error {
	if !answer.Response || len(answer.Question) != 1 || answer.Question[0].Qtype != asked.Question[0].Qtype ||
		!strings.EqualFold(answer.Question[0].Name, asked.Question[0].Name) {
		return errors.New("response does not match the query")
	}
	return nil
}

// dropOPT removes the OPT records, which are only for the two ends of one exchange.
func dropOPT(m *dns.Msg) {
	kept := m.Extra[:0]
	for _, rr := range m.Extra {
		if rr.Header().Rrtype != dns.TypeOPT {
			kept = append(kept, rr)
		}
	}
	m.Extra = kept
}
