package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

var dawn = time.Date(1970, 1, 1, 0, 1, 0, 0, time.UTC)

// machineClock is a clock whose time of day and uptime the test sets.
type machineClock struct {
	*Clock
	wall time.Time
	up   time.Duration
}

func bootAt(wall, build time.Time) *machineClock {
	m := &machineClock{wall: wall}
	m.Clock = &Clock{Wall: func() time.Time { return m.wall }, uptime: func() time.Duration { return m.up }}
	m.setBuildTime(build)
	return m
}

func (m *machineClock) pass(d time.Duration) { m.wall, m.up = m.wall.Add(d), m.up+d }

const day = 24 * time.Hour

func TestClock(t *testing.T) {
	dir, build := t.TempDir(), time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)
	c := bootAt(dawn, time.Time{})
	is := func(what string, want time.Time, behind bool) {
		t.Helper()
		if got := c.Now(); !got.Equal(want) || c.Behind() != behind {
			t.Errorf("%s: it is %s, behind %t; want %s, %t", what, got, c.Behind(), want, behind)
		}
	}
	reboot := func(wall time.Time) {
		t.Helper()
		if err := c.save(dir); err != nil {
			t.Fatal(err)
		}
		c = bootAt(wall, build)
		c.load(dir)
	}
	is("nothing known", dawn, false)
	c.setBuildTime(build)
	is("the build", build, true)
	seen := build.Add(90 * day)
	c.raiseEstimate(seen)
	c.raiseEstimate(build)
	c.raiseEstimate(build.AddDate(11, 0, 0))
	is("certificates, one of them from years ahead", seen, true)
	c.pass(time.Hour)
	is("time passes in 1970", seen.Add(time.Hour), true)
	reboot(dawn)
	is("after a restart", seen.Add(time.Hour), true)

	right := seen.Add(day)
	c.wall = right
	is("the clock was set", right, false)
	c.wall = dawn
	is("it jumps to 1970", right, true)
	reboot(right.Add(100 * day))
	reboot(right)
	is("it was ahead", right, false)
	reboot(dawn)
	is("it was ahead, then right, then lost", right, true)

	reboot(right.Add(100 * day))
	reboot(right.Add(100 * day))
	c.wall = right
	is("it was corrected while the node ran", right, false)
	c = bootAt(dawn, build) // a power cut saves nothing
	c.load(dir)
	is("it was corrected, then lost", right, true)

	reboot(right)
	c.pass(200 * day)
	reboot(build.Add(190 * day))
	is("it was set back to before what the node has run", right.Add(200*day), true)

	for _, broken := range []string{"", "yesterday\n", "2099-01-01T00:00:00Z\n"} {
		for _, name := range []string{estimateFile, floorFile} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(broken), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c = bootAt(dawn, build)
		c.load(dir)
		is("damaged files", build, true)
	}
}

func TestClockIsSavedRarely(t *testing.T) {
	dir, c := t.TempDir(), bootAt(time.Now(), time.Now().Add(-day))
	if err := errors.Join(c.save(dir), os.RemoveAll(dir)); err != nil {
		t.Fatal(err)
	}
	c.pass(time.Minute)
	if err := c.save(dir); err != nil {
		t.Errorf("a minute is written down: %v", err)
	}
}

// admitted is a node with a clock of its own.
func (r *reception) admitted(t *testing.T, c *Clock) *Node {
	t.Helper()
	a, cert, err := r.applies(t.Context(), r.token(t, time.Hour, 1), "w1")
	if err != nil {
		t.Fatal(err)
	}
	a.cas, a.clock = []*x509.Certificate{r.ca.cert}, c
	dir := t.TempDir()
	if err := a.Save(dir, cert, nil); err != nil {
		t.Fatal(err)
	}
	n, err := OpenNode(dir)
	if err != nil {
		t.Fatal(err)
	}
	n.clock = c
	return n
}

// TestNodeBootsIn1970: it talks to its manager, which is younger than its program, renews its certificate, of which it cannot tell
// the age, once, and learns the time from the new one.
func TestNodeBootsIn1970(t *testing.T) {
	r := newReception(t)
	server, err := ServerConfig(r.dir, "m", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	c := &Clock{Wall: func() time.Time { return dawn }}
	c.setBuildTime(r.at.AddDate(-1, 0, 0))
	n := r.admitted(t, c)
	c.estimate = time.Time{}
	if err := talk(t, server, n.TLS()); err != nil {
		t.Fatalf("a node in 1970: %v", err)
	}
	if n.Expired() || n.RenewIn() != 0 {
		t.Errorf("expired %v, renewed in %s", n.Expired(), n.RenewIn())
	}
	r.at = r.at.AddDate(0, 2, 0)
	csr, err := n.CSR()
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := r.Renew(t.Context(), "w1", csr)
	if err == nil {
		err = n.SetCertificate(cert)
	}
	if err != nil || n.RenewIn() < 40*24*time.Hour {
		t.Errorf("%v; once more in %s", err, n.RenewIn())
	}
	if now := c.Now(); now.Before(r.at.Add(-backdate - time.Minute)) {
		t.Errorf("the new certificate is of %s, and the node takes it to be %s", r.at, now)
	}
}

// TestManagerBootsIn1970: what it signs is good for those whose clocks are right.
func TestManagerBootsIn1970(t *testing.T) {
	r := newReception(t)
	n := r.admitted(t, &Clock{})
	systemClock = &Clock{Wall: func() time.Time { return dawn }}
	systemClock.setBuildTime(r.at.Add(-40 * 24 * time.Hour))
	server, err := ServerConfig(r.dir, "m", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	if err := talk(t, server, n.TLS()); err != nil {
		t.Errorf("a node whose clock is right: %v", err)
	}
	if now := Now(); now.Before(r.at.Add(-2 * backdate)) {
		t.Errorf("the manager has learned the time from the node: %s", now)
	}
}

// TestExpiredVisitors: a node whose certificate has run out is let in to renew it; an administrator is not.
func TestExpiredVisitors(t *testing.T) {
	r := newReception(t)
	n := r.admitted(t, systemClock)
	server, err := ServerConfig(r.dir, "m", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	past := func(name string, role v1.Role) *tls.Config {
		x := template(name, role)
		x.NotBefore, x.NotAfter = r.at.AddDate(-1, 0, 0), r.at.Add(-time.Minute)
		p, err := issue(r.ca, x)
		if err != nil {
			t.Fatal(err)
		}
		c := n.TLS()
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: [][]byte{p.cert.Raw}, PrivateKey: p.key}, nil
		}
		return c
	}
	if err := talk(t, server, past("w1", v1.RoleWorker)); err != nil {
		t.Errorf("a worker: %v", err)
	}
	for _, role := range []v1.Role{v1.RoleAdmin, "operator", ""} {
		if err := talk(t, server, past("x", role)); err == nil {
			t.Errorf("%q is let in", role)
		}
	}
	own := newReception(t)
	r.ca = own.ca
	if err := talk(t, server, past("w1", v1.RoleWorker)); err == nil {
		t.Error("a worker of another cluster is let in")
	}
}

// TestClockWasAhead: what a manager shows is valid by the clocks of the others, whatever its own says or has said. etcd asks no other.
func TestClockWasAhead(t *testing.T) {
	r := newReception(t)
	wall := r.at.AddDate(5, 0, 0)
	systemClock = &Clock{Wall: func() time.Time { return wall }}
	front, err := OpenServerTLS(r.dir, "m", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	since := func() time.Time {
		shown, err := front.Config().GetCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}
		c, err := x509.ParseCertificate(shown.Certificate[0])
		if err != nil {
			t.Fatal(err)
		}
		return c.NotBefore
	}
	if at := since(); at.After(r.at) {
		t.Errorf("the clock is ahead, and the certificate is valid since %s", at)
	}
	wall = r.at
	if at := since(); at.After(r.at) {
		t.Errorf("the clock is right again, and the certificate is valid since %s", at)
	}
	systemClock.raiseEstimate(r.at.AddDate(5, 0, 0))
	if err := front.Reload(); err != nil {
		t.Fatal(err)
	}
	if at := since(); at.After(r.at) {
		t.Errorf("with a time ahead that it has heard of, the certificate is valid since %s", at)
	}
}
