package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

const hundredDays = 100 * 24 * time.Hour

// start starts the manager again with its clock off by so much. Its program is a year old.
func (r *reception) start(t *testing.T, off time.Duration) *tls.Config {
	t.Helper()
	systemClock = &Clock{Wall: func() time.Time { return time.Now().Add(off) }}
	systemClock.setBuildTime(r.at.AddDate(-1, 0, 0))
	r.now = Now
	server, err := ServerConfig(r.dir, "m", "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return server
}

// visitor returns how a user connects whose certificate was issued at a time.
func (r *reception) visitor(t *testing.T, issued time.Time) *tls.Config {
	t.Helper()
	p, err := issue(r.ca, nodeTemplate("anna", v1.RoleViewer, issued))
	if err != nil {
		t.Fatal(err)
	}
	return (&User{cas: []*x509.Certificate{r.ca.cert}, pair: p}).TLS()
}

func (r *reception) renew(t *testing.T, n *Node) {
	t.Helper()
	csr, err := n.CSR()
	if err != nil {
		t.Fatal(err)
	}
	cert, _, err := r.Renew(t.Context(), "w1", csr)
	if err == nil {
		err = n.SetCertificate(cert)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestOneStartAhead: once the clock is right, exactly those get in who would have if it had never been wrong.
func TestOneStartAhead(t *testing.T) {
	r := newReception(t)
	worker := r.admitted(t, &Clock{})
	old := worker.pair.cert
	r.start(t, hundredDays)
	r.renew(t, worker)
	early := r.token(t, time.Hour, 1)

	server := r.start(t, 0)
	if err := talk(t, server, worker.TLS()); err != nil {
		t.Errorf("a worker with a certificate from the time ahead: %v", err)
	}
	if err := talk(t, server, r.visitor(t, r.at)); err != nil {
		t.Errorf("a user: %v", err)
	}
	if Expired(old) {
		t.Error("a worker's certificate of today has expired")
	}
	if talk(t, server, r.visitor(t, r.at.Add(-nodeLifetime-time.Minute))) == nil {
		t.Error("a user with an expired certificate gets in")
	}
	if _, _, err := r.applies(t.Context(), early, "w2"); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("a token from the time ahead: %v", err)
	}
	token := r.token(t, time.Hour, 1)
	r.start(t, time.Hour)
	if _, _, err := r.applies(t.Context(), token, "w3"); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("a token after its hour: %v", err)
	}
}

// TestSavedTimeFromAhead: a time from a clock that was ahead is dropped, also from the file, and the manager's own certificate is replaced.
func TestSavedTimeFromAhead(t *testing.T) {
	r := newReception(t)
	r.start(t, hundredDays)
	if _, _, err := OpenPeerCert(r.dir, "m"); err != nil {
		t.Fatal(err)
	}
	file, ahead := filepath.Join(r.dir, "clock"), r.at.Add(hundredDays).UTC().Format(time.RFC3339)+"\n"
	if err := os.WriteFile(file, []byte(ahead), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := talk(t, r.start(t, 0), r.visitor(t, r.at)); err != nil {
		t.Errorf("a user: %v", err)
	}
	if text, _ := os.ReadFile(file); string(text) == ahead {
		t.Error("the file still has the time ahead")
	}
	files, _, err := OpenPeerCert(r.dir, "m")
	if err != nil {
		t.Fatal(err)
	}
	if c, err := readCert(files.Cert); err != nil || c.NotBefore.After(r.at) {
		t.Errorf("the certificate for the other managers is still from the time ahead (%v)", err)
	}
}

// TestAuthorityFromAhead: the authority is dated by a clock that was ahead.
func TestAuthorityFromAhead(t *testing.T) {
	r := newReception(t)
	dated := authorityTemplate()
	dated.NotBefore = r.at.Add(hundredDays)
	var err error
	if r.ca, err = issue(pair{}, dated); err == nil {
		err = r.ca.save(r.dir, authorityFile)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := talk(t, r.start(t, 0), r.visitor(t, r.at)); err != nil {
		t.Errorf("a user: %v", err)
	}
}

// TestExpiredIn1970: a manager without a clock refuses what had expired when it last had one, and its time goes on.
func TestExpiredIn1970(t *testing.T) {
	r := newReception(t)
	r.start(t, 0)
	r.admitted(t, &Clock{})
	server := r.start(t, -time.Since(dawn))
	if talk(t, server, r.visitor(t, r.at.Add(-nodeLifetime-time.Minute))) == nil {
		t.Error("a user with an expired certificate gets in")
	}
	if err := talk(t, server, r.visitor(t, r.at)); err != nil {
		t.Errorf("a user: %v", err)
	}
	if first := Now(); !Now().After(first) {
		t.Error("time stands still")
	}
}

// TestManagersIn1970: etcd verifies the other managers by the machine's clock alone.
func TestManagersIn1970(t *testing.T) {
	r := newReception(t)
	roots := x509.NewCertPool()
	roots.AddCert(r.ca.cert)
	for _, off := range []time.Duration{0, hundredDays} {
		server := r.start(t, off)
		for _, wall := range []time.Time{dawn, r.at} {
			if err := talk(t, server, &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, Time: func() time.Time { return wall }}); err != nil {
				t.Errorf("a manager that is %s ahead, to one at %s: %v", off, wall, err)
			}
		}
	}
}

// TestWorkerAhead: to such a worker each new certificate looks expired. It renewed without end, and dropped its connection each time.
func TestWorkerAhead(t *testing.T) {
	r := newReception(t)
	n := r.admitted(t, &Clock{Wall: func() time.Time { return r.at.Add(hundredDays) }})
	if n.RenewIn() > 0 {
		t.Error("the certificate is not due")
	}
	r.renew(t, n)
	if in := n.RenewIn(); in < time.Hour || in > 24*time.Hour {
		t.Errorf("the next renewal is in %s", in)
	}
}

// TestCertificatesFromAhead: workers and users exchange what a manager issued while it was ahead, and a worker without a clock forgets
// that time.
func TestCertificatesFromAhead(t *testing.T) {
	r := newReception(t)
	today := r.at
	r.at = today.Add(hundredDays)
	c := &Clock{Wall: func() time.Time { return dawn }}
	n := r.admitted(t, c)
	r.at = today
	r.renew(t, n)
	if n.Expired() || c.Now().After(today.Add(time.Hour)) {
		t.Errorf("the worker takes it to be %s", c.Now())
	}

	a, err := NewJoinRequest("anna", "")
	if err != nil {
		t.Fatal(err)
	}
	a.cas = []*x509.Certificate{r.ca.cert}
	issued := func(at time.Time) []byte {
		cert, err := sign(r.ca, nodeTemplate("anna", v1.RoleViewer, at), &a.key.PublicKey)
		if err != nil {
			t.Fatal(err)
		}
		return cert.Raw
	}
	credentials, err := a.Credentials(issued(today.Add(hundredDays)))
	if err != nil {
		t.Fatal(err)
	}
	u, err := credentials.Open()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := u.Renewed(issued(today)); err != nil || u.RenewIn(today) > 0 {
		t.Errorf("the user renews in %s: %v", u.RenewIn(today), err)
	}
}

// TestTokenStaysExpired: the leader has seen it expire, and then the clock was set back.
func TestTokenStaysExpired(t *testing.T) {
	r := newReception(t)
	text, token, err := r.CreateToken(t.Context(), "", v1.RoleWorker, time.Hour, 1)
	if err != nil {
		t.Fatal(err)
	}
	o, err := r.mem.Get(t.Context(), token.Key())
	if err != nil {
		t.Fatal(err)
	}
	token = meta.CloneOf(o.(*v1.Token))
	token.Status.Expired = true
	if _, err := r.mem.Commit(t.Context(), store.UpdateOp(token)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.applies(t.Context(), text, "w1"); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("got %v", err)
	}
}
