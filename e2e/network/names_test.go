//go:build e2e

package network

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// lookup queries the task's server from the task, and returns the addresses, or the response code if there are none.
func lookup(c *harness.Cluster, from v1.Task, name string) string {
	m := c.Named(from.Spec.Node)
	conf, err := dns.ClientConfigFromFile(filepath.Join(m.RunDir, "resolv.conf"))
	if err != nil || len(conf.Servers) != 1 {
		return fmt.Sprint("servers: ", conf, err)
	}
	conn, err := dial(filepath.Join(m.RunDir, "netns", from.Metadata.Name))(c.T.Context(), "udp4", net.JoinHostPort(conf.Servers[0], "53"))
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	r, _, err := (&dns.Client{Timeout: 20 * time.Second}).ExchangeWithConn(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA), &dns.Conn{Conn: conn})
	if err != nil {
		return err.Error()
	}
	var found []string
	for _, rr := range r.Answer {
		found = append(found, rr.(*dns.A).A.String())
	}
	if found == nil {
		return dns.RcodeToString[r.Rcode]
	}
	slices.Sort(found)
	return strings.Join(found, " ")
}
