package dns

import (
	"errors"
	"net"
	"time"

	"github.com/miekg/dns"
)

// Probe returns nil if our server answers a query over a connection in time. The query is not counted.
func Probe(c net.Conn, timeout time.Duration) error {
	m := new(dns.Msg).SetQuestion(statsName, dns.TypeTXT)
	m.Question[0].Qclass = dns.ClassCHAOS
	answer, _, err := (&dns.Client{Timeout: timeout}).ExchangeWithConn(m, &dns.Conn{Conn: c})
	if err == nil && len(answer.Answer) == 0 {
		return errors.New("another program answers there")
	}
	return err
}
