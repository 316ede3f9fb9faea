package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/runtime/store"
)

const (
	testDirectory = "https://acme.invalid/directory"
	oneDay        = 24 * time.Hour
)

var (
	fromACME     = v1.IngressTLS{Issuer: v1.IssuerACME, ACME: v1.ACME{Directory: testDirectory}}
	fromInternal = v1.IngressTLS{Issuer: v1.IssuerInternal}
)

// frontDoor is a cluster with the Ingress door. Its ACME server validates a host at every node.
type frontDoor struct{ *Cluster }

func newFrontDoor(c Config) frontDoor {
	w := frontDoor{New(c)}
	w.Configure(func(s *v1.ClusterSpec) { s.ACMEDirectories = []string{testDirectory} })
	w.ACME.Validate = func(host, thumbprint string) error {
		for _, n := range w.nodes {
			if n.proxy.Config.Challenges[host] != thumbprint {
				return fmt.Errorf("%s does not answer", n.name)
			}
		}
		return nil
	}
	return w
}

// quietFrontDoor returns a cluster in which months pass quickly.
func quietFrontDoor(t *testing.T) frontDoor {
	t.Helper()
	w := newFrontDoor(Config{Seed: 1, Nodes: 2, Managers: 3, Lag: 100 * time.Millisecond, StepTime: time.Second, SkipChecks: true})
	w.Configure(func(s *v1.ClusterSpec) {
		s.Heartbeat, s.SuspectAfter, s.DownAfter = meta.Duration(time.Hour), meta.Duration(6*time.Hour), meta.Duration(12*time.Hour)
	})
	w.check.times.Heartbeat = meta.Duration(time.Hour)
	mustAll(t, w.Run(time.Minute))
	return w
}

var doorKey = meta.Key{Kind: v1.IngressKind.Name, Name: "door"}

func (w frontDoor) open(tls v1.IngressTLS, hosts ...string) error {
	i := meta.New[v1.Ingress](doorKey.Name)
	i.Spec.TLS = []v1.IngressTLS{tls}
	for _, host := range hosts {
		i.Spec.Rules = append(i.Spec.Rules, v1.IngressRule{Host: host, Service: "web"})
	}
	return w.User(store.Op{Verb: store.Put, Key: doorKey, Object: i, Guard: store.Any})
}

func (w frontDoor) remove(key meta.Key) error {
	return w.User(store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
}

// certificate returns the Certificate of a host, or nil.
func (w frontDoor) certificate(tls v1.IngressTLS, host string) *v1.Certificate {
	spec := v1.CertificateSpec{Host: host, Issuer: tls.Issuer, ACME: tls.ACME}
	o, _ := w.store.Get(context.Background(), meta.Key{Kind: v1.CertificateKind.Name, Name: spec.Name()})
	c, _ := o.(*v1.Certificate)
	return c
}

// serves requires that every node has the present version of a certificate, and that it is valid.
func (w frontDoor) serves(tls v1.IngressTLS, hosts ...string) error {
	for _, host := range hosts {
		c := w.certificate(tls, host)
		if c == nil || w.now.Before(c.Status.Issued.NotBefore) || !w.now.Before(c.Status.Issued.NotAfter) {
			return fmt.Errorf("at %s %s has no valid certificate: %+v", w.now, host, c)
		}
		for _, n := range w.nodes {
			var has []v1.Source
			for _, served := range n.proxy.Config.Certificates {
				if slices.Contains(served.Hosts, host) {
					has = append(has, served.Source.Source)
				}
			}
			if want := (v1.Source{Kind: c.Key().Kind, Name: c.Key().Name, Version: v1.ContentVersion(c)}); len(has) != 1 || has[0] != want {
				return fmt.Errorf("at %s %s serves %s with %v, want %v", w.now, n.name, host, has, want)
			}
		}
	}
	return nil
}

func (w frontDoor) orders(want int) error {
	if got := len(w.ACME.Orders); got != want {
		return fmt.Errorf("at %s there are %d orders, want %d", w.now, got, want)
	}
	return nil
}

func (w frontDoor) idles(d time.Duration) error {
	revision, requests := w.Revision(), len(w.ACME.Requests)
	if err := w.Run(d); err != nil || w.Revision() == revision && len(w.ACME.Requests) == requests {
		return err
	}
	return fmt.Errorf("%d commits and %d requests until %s", w.Revision()-revision, len(w.ACME.Requests)-requests, w.now)
}

func (w frontDoor) askForRenewal(tls v1.IngressTLS, host string) error {
	c := meta.Redact(w.certificate(tls, host)).(*v1.Certificate) // as users see it
	c.Metadata.Annotate(v1.AnnotationRenewAt, w.now.String())
	return w.User(store.UpdateOp(c))
}

// setClock has a manager lead whose clock is off.
func (w frontDoor) setClock(skew time.Duration) error {
	for _, m := range w.managers.all {
		m.skew = skew
	}
	w.managers.ReplaceLeader()
	return w.Run(time.Minute)
}

// TestOneCertificateWhoeverLeads replaces the leader at random steps of the orders. A leader that ends before it has recorded an order leaves
// that unused at the server, but no host is validated or issued twice, and none too early.
func TestOneCertificateWhoeverLeads(t *testing.T) {
	hosts := []string{"a.test", "b.test", "c.test"}
	each(t, func(seed uint64) error {
		w := newFrontDoor(Config{Seed: seed, Nodes: 2, Managers: 3, Lag: 200 * time.Millisecond, StepTime: 2 * time.Second, LostAnswers: int(seed%2) * 100})
		if err := errors.Join(w.Run(20*time.Second), w.open(fromACME, hosts...)); err != nil {
			return err
		}
		ended := 0
		for seen := w.Revision(); w.serves(fromACME, hosts...) != nil && w.now.Sub(start) < 5*time.Minute && w.Run(50*time.Millisecond) == nil; {
			if w.Revision() != seen && seed%4 > 0 && w.chance(300) {
				w.managers.ReplaceLeader()
				ended++
			}
			seen = w.Revision()
		}
		issued := 0
		for _, o := range w.ACME.Orders {
			if o.Chain != nil || o.Err != nil {
				issued++
			}
		}
		if issued != len(hosts) || seed%4 == 0 && len(w.ACME.Orders) != len(hosts) {
			return fmt.Errorf("seed %d: %d of %d orders were used, with %d leaders: %v", seed, issued, len(w.ACME.Orders), ended+1, w.Err())
		}
		return errors.Join(w.Err(), w.serves(fromACME, hosts...))
	})
}

// TestManyHostsAreOrderedOnce has more certificates than a commit takes, and nodes that lag behind each new one.
func TestManyHostsAreOrderedOnce(t *testing.T) {
	w, hosts := quietFrontDoor(t), make([]string, store.MaxOps+20)
	for i := range hosts {
		hosts[i] = fmt.Sprint("h", i, ".test")
	}
	mustAll(t, w.open(fromACME, hosts...), w.Run(10*time.Minute), w.serves(fromACME, hosts...), w.orders(len(hosts)), w.idles(time.Hour))
}

func TestCertificatesOverAYear(t *testing.T) {
	w := quietFrontDoor(t)
	mustAll(t, w.open(fromACME, "a.test"), w.Run(time.Minute), w.serves(fromACME, "a.test"), w.idles(59*oneDay))
	for day := 59; day < 365; day++ {
		if day%7 == 0 {
			w.managers.ReplaceLeader()
		}
		mustAll(t, w.Run(oneDay+time.Minute), w.serves(fromACME, "a.test"))
		if left := w.certificate(fromACME, "a.test").Status.Issued.NotAfter.Sub(w.now); left < 30*oneDay {
			t.Fatalf("on day %d only %s are left", day, left)
		}
	}
	mustAll(t, w.orders(7))
}

func TestIngressThatComesBackOrdersNothing(t *testing.T) {
	w := quietFrontDoor(t)
	mustAll(t, w.open(fromACME, "a.test"), w.Run(time.Minute), w.remove(doorKey), w.Run(20*oneDay))
	mustAll(t, w.open(fromACME, "a.test"), w.Run(time.Minute), w.serves(fromACME, "a.test"))
	mustAll(t, w.open(fromInternal, "a.test"), w.Run(time.Minute), w.serves(fromInternal, "a.test"))
	mustAll(t, w.open(fromACME, "a.test"), w.Run(time.Minute), w.serves(fromACME, "a.test"), w.orders(1))
	mustAll(t, w.remove(doorKey), w.Run(71*oneDay), w.orders(1))
	if a, b := w.certificate(fromACME, "a.test"), w.certificate(fromInternal, "a.test"); a != nil || b != nil {
		t.Errorf("unused certificates stay: %v, %v", a, b)
	}
}

func TestRefusedHostBacksOffAlone(t *testing.T) {
	w := quietFrontDoor(t)
	mustAll(t, w.notify(v1.TopicCertificate), w.open(fromInternal, "a.test", "b.test"), w.Run(time.Minute))
	w.ACME.Validate = func(host, _ string) error { return map[string]error{"b.test": errors.New("no such name")}[host] }
	for range 12 { // neither another leader nor another apply ends the backoff
		mustAll(t, w.open(fromACME, "a.test", "b.test"), w.Run(4*time.Minute))
		w.managers.ReplaceLeader()
		mustAll(t, w.Run(time.Minute))
	}
	name := w.certificate(fromACME, "b.test").Metadata.Name
	mustAll(t, w.serves(fromACME, "a.test"), w.serves(fromInternal, "b.test"), w.orders(1+5), w.heard("Failure "+name+" Refused")())
	if o, _ := w.store.Get(t.Context(), doorKey); !strings.Contains(v1.IssueProblem(o.(*v1.Ingress), name), "no such name") {
		t.Errorf("the Ingress does not say why: %+v", o)
	}
	mustAll(t, w.Run(2*time.Hour), w.remove(doorKey), w.Run(time.Minute), w.open(fromACME, "a.test", "b.test"), w.Run(time.Minute), w.orders(1+7))
	w.ACME.Validate = nil
	mustAll(t, w.askForRenewal(fromACME, "b.test"), w.Run(time.Minute), w.serves(fromACME, "b.test"), w.orders(1+8))
}

// Let's Encrypt blocks a host in the end that fails more than once a day.
func TestHostThatStaysWrongIsTriedDaily(t *testing.T) {
	w := quietFrontDoor(t)
	w.ACME.Validate = func(_, _ string) error { return errors.New("no such name") }
	mustAll(t, w.open(fromACME, "a.test"), w.Run(7*oneDay), w.orders(48), w.Run(10*oneDay), w.orders(58))
	w.ACME.Validate = nil
	mustAll(t, w.askForRenewal(fromACME, "a.test"), w.Run(time.Minute), w.serves(fromACME, "a.test"))
}

func TestDeletedAccountIsReplaced(t *testing.T) {
	w := quietFrontDoor(t)
	issuer := meta.Key{Kind: v1.IssuerKind.Name, Name: v1.IssuerName(v1.IssuerACME, testDirectory)}
	mustAll(t, w.open(fromACME, "a.test"), w.Run(time.Minute))
	before := w.nodes[0].proxy.Config.Challenges["a.test"]
	mustAll(t, w.remove(issuer), w.Run(time.Minute), w.serves(fromACME, "a.test"), w.orders(1))
	mustAll(t, w.askForRenewal(fromACME, "a.test"), w.Run(time.Minute), w.serves(fromACME, "a.test"), w.orders(2))
	if after := w.nodes[0].proxy.Config.Challenges["a.test"]; after == before || w.ACME.Orders[1].Chain == nil {
		t.Errorf("the account is %s after %s, and the order %+v", after, before, w.ACME.Orders[1])
	}
}

func TestRateLimitIsRespected(t *testing.T) {
	w := quietFrontDoor(t)
	w.ACME.Err = &certificates.Refusal{Message: "too many", Busy: true, RetryAfter: 30 * time.Hour}
	mustAll(t, w.open(fromACME, "a.test"), w.Run(time.Hour), w.askForRenewal(fromACME, "a.test"), w.setClock(0), w.Run(28*time.Hour))
	if w.ACME.Err = nil; len(w.ACME.Requests) != 1 {
		t.Errorf("requests at %v", w.ACME.Requests)
	}
	mustAll(t, w.Run(time.Hour), w.serves(fromACME, "a.test"))
}

func TestFailedRenewalKeepsTheCertificate(t *testing.T) {
	w := quietFrontDoor(t)
	mustAll(t, w.notify(v1.TopicCertificate), w.open(fromACME, "a.test"), w.Run(59*oneDay))
	name := w.certificate(fromACME, "a.test").Metadata.Name
	w.ACME.Err = errors.New("no route")
	mustAll(t, w.Run(2*oneDay), w.heard("Failure "+name+" Unreachable")())
	w.ACME.Err = errors.New("timeout")
	mustAll(t, w.writesNothing(20*oneDay), w.serves(fromACME, "a.test"))
	w.ACME.Err = nil
	mustAll(t, w.Run(10*time.Minute), w.serves(fromACME, "a.test"), w.orders(2), w.heard("Failure "+name+" Unreachable", "Recovery "+name+" Recovered")())
}

func TestDirectoryHasToBeAllowed(t *testing.T) {
	w := quietFrontDoor(t)
	other := v1.IngressTLS{Issuer: v1.IssuerACME, ACME: v1.ACME{Directory: "https://other.invalid/"}}
	if err := w.open(other, "a.test"); err == nil || !strings.Contains(err.Error(), "acmeDirectories") {
		t.Errorf("a directory that is not listed: %v", err)
	}
	mustAll(t, w.open(v1.IngressTLS{Issuer: v1.IssuerACME}, "shop.lan"), w.Run(time.Hour), w.orders(0)) // no public name
	mustAll(t, w.open(fromACME, "a.test"), w.Run(time.Minute))
	w.Configure(func(s *v1.ClusterSpec) { s.ACMEDirectories = nil })
	mustAll(t, w.askForRenewal(fromACME, "a.test"), w.open(fromACME, "a.test", "b.test"), w.Run(time.Hour), w.orders(1), w.serves(fromACME, "a.test"))
}

func TestInternalCertificates(t *testing.T) {
	w := quietFrontDoor(t)
	tls := v1.IngressTLS{Issuer: v1.IssuerInternal, Hosts: []string{"*.shop.lan", "192.0.2.10"}}
	mustAll(t, w.open(tls, ""), w.Run(time.Minute), w.serves(tls, tls.Hosts...), w.idles(99*oneDay), w.Run(2*oneDay), w.serves(tls, tls.Hosts...))
	before := w.certificate(tls, "192.0.2.10").Status.Issued
	if left := before.NotAfter.Sub(w.now); left < 358*oneDay {
		t.Errorf("after 101 days %s are left", left)
	}
	mustAll(t, w.remove(meta.Key{Kind: v1.IssuerKind.Name, Name: v1.InternalIssuerName}), w.Run(time.Minute), w.serves(tls, tls.Hosts...))
	if w.certificate(tls, "192.0.2.10").Status.Issued.Authority == before.Authority {
		t.Error("the certificate is still from the authority that was deleted")
	}
}

func TestCertificatesOutlastWrongClocks(t *testing.T) {
	const years = 365 * oneDay
	for _, tls := range []v1.IngressTLS{fromInternal, fromACME} {
		for _, skew := range []time.Duration{-56 * years, 59 * oneDay, 10 * years} {
			w := quietFrontDoor(t)
			mustAll(t, w.Run(40*oneDay), w.open(tls, "a.test"), w.Run(time.Minute), w.setClock(skew), w.open(tls, "a.test", "b.test"), w.Run(10*oneDay))
			if skew < 0 {
				mustAll(t, w.serves(tls, "a.test", "b.test"))
			}
			mustAll(t, w.setClock(0), w.serves(tls, "a.test", "b.test"), w.idles(10*oneDay))
			if n := len(w.ACME.Orders); n > 3 {
				t.Errorf("a clock that is off by %s has caused %d orders", skew, n)
			}
		}
	}
}
