// Package pebbletest runs Pebble, the ACME server for tests, with a DNS server of its own.
package pebbletest

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/ingress/issuers"
)

// Machine is where the server runs.
type Machine interface {
	// Command returns a program that runs on it, and Do runs f in its network.
	Command(ctx context.Context, program string, args ...string) *exec.Cmd
	Do(f func() error) error
}

// Loopback is the machine of the test.
type Loopback struct{}

// Command implements Machine.
func (Loopback) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, program, args...)
}

// Do implements Machine.
func (Loopback) Do(f func() error) error { return f() }

// Config describes a server.
type Config struct {
	Machine Machine
	Address netip.Addr // of the machine
	// Hosts are the only names that it can resolve, and HTTPPort is where it validates them.
	Hosts    map[string]netip.Addr
	HTTPPort int
	// Bindings has the keys for external account bindings by their IDs. If there are any, one is required.
	Bindings map[string]string
}

// Server is a running Pebble.
type Server struct {
	Directory string
	// CA, in PEM, has signed the certificate of its API, and Root those that it issues.
	CA, Root []byte

	log string
}

// Count returns how often a text is in the server's log.
func (s *Server) Count(text string) int {
	log, _ := os.ReadFile(s.log) // it was created
	return strings.Count(string(log), text)
}

// What Pebble logs.
const (
	NewAccount     = "accounts in memory"
	NewOrder       = "Added order"
	NewCertificate = "Issued certificate serial"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Start runs a server until the test ends, or skips the test if Pebble is not installed.
func Start(t testing.TB, c Config) *Server {
	t.Helper()
	if _, err := exec.LookPath("pebble"); err != nil {
		t.Skip("pebble is not installed")
	}
	dir, keys := t.TempDir(), issuers.Keys{Open: func(context.Context) error { return nil }}
	ca, err := keys.NewIssuer(t.Context(), v1.IssuerInternal, "")
	must(t, err)
	chain, key, err := keys.Sign(&ca, c.Address.String(), time.Unix(0, 0), time.Now().AddDate(1, 0, 0))
	must(t, err)
	api, management := freePorts(t, c)
	pair := filepath.Join(dir, "pair.pem")
	config, err := json.Marshal(map[string]map[string]any{"pebble": {
		"listenAddress": api, "managementListenAddress": management, "certificate": pair, "privateKey": pair, "httpPort": c.HTTPPort,
		"externalAccountBindingRequired": len(c.Bindings) > 0, "externalAccountMACKeys": c.Bindings,
	}})
	must(t, err)
	must(t, os.WriteFile(pair, append(chain, key...), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "config.json"), config, 0o600))
	s := &Server{Directory: "https://" + api + "/dir", CA: []byte(ca.Certificate), log: filepath.Join(dir, "log")}
	log, err := os.Create(s.log)
	must(t, err)
	defer log.Close()
	cmd := c.Machine.Command(t.Context(), "pebble", "-config", filepath.Join(dir, "config.json"), "-dnsserver", serveDNS(t, c))
	cmd.Env = append(cmd.Environ(), "PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0")
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	t.Cleanup(func() {
		if _ = cmd.Wait(); t.Failed() { // the end of the test's context has killed it
			text, _ := os.ReadFile(s.log)
			t.Logf("pebble:\n%s", text[max(len(text)-4000, 0):])
		}
	})
	await(t, c.Machine, s.Directory)
	s.Root = await(t, c.Machine, "https://"+management+"/roots/0")
	return s
}

// freePorts avoids the ephemeral ports, which the kernel may give to another test before Pebble has started.
func freePorts(t testing.TB, c Config) (a, b string) {
	for _, to := range []*string{&a, &b} {
		var l net.Listener
		must(t, c.Machine.Do(func() (err error) {
			for range 100 {
				port := 20000 + rand.N[uint16](10000)
				if l, err = net.Listen("tcp", netip.AddrPortFrom(c.Address, port).String()); err == nil {
					break
				}
			}
			return err
		}))
		defer l.Close()
		*to = l.Addr().String()
	}
	return a, b
}

// await returns a page as soon as it is served.
func await(t testing.TB, m Machine, url string) []byte {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // the test has just started it
		DialContext: func(_ context.Context, network, address string) (c net.Conn, err error) {
			err = m.Do(func() (err error) { c, err = net.Dial(network, address); return err })
			return c, err
		}}}
	tick, end := time.Tick(20*time.Millisecond), time.Now().Add(time.Minute)
	for {
		answer, err := client.Get(url)
		if err == nil {
			page, err := io.ReadAll(answer.Body)
			answer.Body.Close()
			must(t, err)
			return page
		}
		if (<-tick).After(end) {
			t.Fatalf("pebble does not start: %v", err)
		}
	}
}

// serveDNS answers queries for the hosts, and returns where.
func serveDNS(t testing.TB, c Config) string {
	var conn net.PacketConn
	must(t, c.Machine.Do(func() (err error) {
		conn, err = net.ListenPacket("udp", netip.AddrPortFrom(c.Address, 0).String())
		return err
	}))
	t.Cleanup(func() { conn.Close() })
	go func() {
		for buf := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if m.Unpack(buf[:n]) != nil || len(m.Questions) != 1 {
				continue
			}
			q := m.Questions[0]
			if ip, ok := c.Hosts[strings.TrimSuffix(q.Name.String(), ".")]; ok && q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: ip.As4()}}}
			}
			m.Response, m.Additionals = true, nil
			if answer, err := m.Pack(); err == nil {
				_, _ = conn.WriteTo(answer, from) // it asks again
			}
		}
	}()
	return conn.LocalAddr().String()
}
