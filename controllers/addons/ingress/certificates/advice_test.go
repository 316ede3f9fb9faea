package certificates

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// advisingServer always gives the same advice.
type advisingServer struct {
	ACME
	Keys
	advice  Advice
	err     error
	queries atomic.Int64
}

func (*advisingServer) Estimate() time.Time { return time.Now() }

func (s *advisingServer) Advise(context.Context, Account, []byte) (Advice, error) {
	s.queries.Add(1)
	return s.advice, s.err
}

// runFor runs the Renewer on a new certificate from a directory, and returns its state afterwards.
func (s *advisingServer) runFor(t *testing.T, d time.Duration, directory string) string {
	t.Helper()
	cert, now := meta.New[v1.Certificate]("shop"), time.Now()
	cert.Spec = v1.CertificateSpec{Host: "shop.org", Issuer: v1.IssuerACME, ACME: v1.ACME{Directory: directory}}
	cert.Spec.Content.Plain = v1.Values{v1.TLSCert: []byte("chain")}.Encode()
	cert.Status.Ingresses = []string{"door"}
	cert.Status.Issued = v1.IssuedCertificate{Serial: "1", NotBefore: now, NotAfter: now.AddDate(0, 3, 0), Received: now}
	objects := memstore.New()
	for _, o := range []meta.Object{cert, meta.New[v1.Issuer](cert.Spec.IssuerName())} {
		put := store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
		if _, err := objects.Commit(t.Context(), put); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	controllers := []control.Controller{Renewer{Keys: s, ACME: s}}
	_ = (&control.Engine{Store: objects, Kinds: v1.Kinds, Log: logr.Discard(), Controllers: controllers}).Run(ctx)
	got, err := objects.Get(t.Context(), cert.Key())
	if err != nil {
		t.Fatal(err)
	}
	return got.(*v1.Certificate).Status.State()
}

func TestAdviceOfTheServer(t *testing.T) {
	const allowed, month = v1.LetsEncryptStaging, 30 * 24 * time.Hour
	for name, c := range map[string]struct {
		directory string
		advice    Advice
		err       error
		state     string
		queries   int64
	}{
		"renew now":   {allowed, Advice{Known: true, RenewIn: -time.Hour}, nil, waiting, 1},
		"in minutes":  {allowed, Advice{Known: true, RenewIn: 10 * time.Minute}, nil, waiting, 1},
		"renew later": {allowed, Advice{Known: true, RenewIn: month}, nil, valid, 4},
		"renew soon":  {allowed, Advice{Known: true, RenewIn: 2 * time.Hour}, nil, valid, 12},
		"ask often":   {allowed, Advice{Known: true, RenewIn: month, AskAgain: time.Second}, nil, valid, 24},
		"no advice":   {allowed, Advice{AskAgain: month}, nil, valid, 1},
		"unreachable": {allowed, Advice{}, errors.New("no route"), valid, 4},
		"forbidden":   {"https://acme.invalid/", Advice{Known: true}, nil, valid, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &advisingServer{advice: c.advice, err: c.err}
			state := s.runFor(t, minAdvisedAge+24*time.Hour-time.Minute, c.directory)
			if got := s.queries.Load(); state != c.state || got != c.queries {
				t.Errorf("%s: %s after %d queries, want %s after %d", name, state, got, c.state, c.queries)
			}
		})
	}
}
