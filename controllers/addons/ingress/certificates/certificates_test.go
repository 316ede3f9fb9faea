package certificates

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// The simulation has the course of orders. These tests are for what it lacks, a store that encrypts, and for single steps.

var noon = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

type clockOnly struct{ Keys }

func (clockOnly) Estimate() time.Time { return noon }

// reconcile returns the writes of a controller for a Certificate that is due and cannot be decrypted.
func reconcile(t *testing.T, c control.Controller, issuerKey meta.Secret) []store.Op {
	t.Helper()
	spec := v1.CertificateSpec{Host: "shop.org", Issuer: v1.IssuerACME, ACME: v1.ACME{Directory: v1.LetsEncryptStaging}}
	cert, issuer := meta.New[v1.Certificate](spec.Name()), meta.New[v1.Issuer](spec.IssuerName())
	cert.Spec, issuer.Spec.Key = spec, issuerKey
	cert.Spec.Content = meta.Secret{Sealed: "x", DecryptError: "it does not open", Locked: issuerKey.Locked}
	cert.Status = v1.CertificateStatus{Ingresses: []string{"gone"},
		Issued: v1.IssuedCertificate{Serial: "1", NotBefore: noon.AddDate(0, 0, -80), NotAfter: noon.AddDate(0, 0, 10)}}
	contract := c.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{cert, issuer}, 1), &contract, noon)
	if _, err := c.Reconcile(t.Context(), tx, cert.Metadata.Name); err != nil {
		t.Fatal(err)
	}
	ops, err := tx.Ops()
	if err != nil {
		t.Fatal(err)
	}
	return ops
}

func TestLockedLeaderLeavesCertificatesAlone(t *testing.T) {
	for _, c := range []control.Controller{Planner{}, Renewer{Keys: clockOnly{}}} {
		for _, locked := range []bool{true, false} { // or it has the wrong unlock key
			if ops := reconcile(t, c, meta.Secret{Sealed: "x", DecryptError: "it does not open", Locked: locked}); len(ops) > 0 {
				t.Errorf("%s writes %+v", c.Contract().Name, ops[0].Object)
			}
		}
	}
}

func TestDamagedCertificateIsReplaced(t *testing.T) {
	ops := reconcile(t, Renewer{Keys: clockOnly{}}, meta.Secret{Sealed: "x", Plain: []byte("key")})
	if len(ops) != 1 {
		t.Fatalf("%d writes", len(ops))
	}
	if c := ops[0].Object.(*v1.Certificate); c.Spec.Content.Sealed != "" || c.Status.Issued.Serial != "" || c.Status.State() != waiting {
		t.Errorf("%+v", c)
	}
}

// renew returns what the Renewer makes of a Certificate that is valid and has an order, after a change.
func renew(t *testing.T, change func(*v1.Certificate)) *v1.Certificate {
	t.Helper()
	cert := meta.New[v1.Certificate]("shop")
	cert.Spec = v1.CertificateSpec{Host: "shop.org", Issuer: v1.IssuerACME, ACME: v1.ACME{Directory: v1.LetsEncryptStaging},
		Content: meta.Secret{Plain: []byte("pair")}, NextKey: meta.Secret{Plain: []byte("key")}}
	cert.Status = v1.CertificateStatus{Ingresses: []string{"door"}, Order: "1",
		Issued: v1.IssuedCertificate{Serial: "1", NotBefore: noon.AddDate(0, 0, -80), NotAfter: noon.AddDate(0, 0, 10)}}
	change(cert)
	c := Renewer{Keys: clockOnly{}}
	contract := c.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{cert, meta.New[v1.Issuer](cert.Spec.IssuerName())}, 1), &contract, noon)
	if _, err := c.Reconcile(t.Context(), tx, cert.Metadata.Name); err != nil {
		t.Fatal(err)
	}
	ops, err := tx.Ops()
	if err != nil || len(ops) != 1 {
		t.Fatalf("%d writes, %v", len(ops), err)
	}
	return ops[0].Object.(*v1.Certificate)
}

func TestDamagedOrderKeepsTheCertificate(t *testing.T) {
	c := renew(t, func(c *v1.Certificate) { c.Spec.NextKey = meta.Secret{Sealed: "x", DecryptError: "it does not open"} })
	if c.Status.Order != "" || c.Spec.NextKey.Sealed != "" || c.Status.Issued.Serial != "1" || string(c.Spec.Content.Plain) != "pair" {
		t.Errorf("%+v", c)
	}
}

// An Ingress that comes back finds its order before its nodes answer challenges again.
func TestOrderIsResumedOnlyWhenNodesAnswer(t *testing.T) {
	for was, want := range map[string]string{unused: waiting, rateLimited: waiting, ordered: ordered} {
		c := renew(t, func(c *v1.Certificate) {
			c.Status.Conditions = meta.Conditions{{Type: v1.ConditionIssuing, Reason: was}}
		})
		if c.Status.State() != want || c.Status.Order == "" {
			t.Errorf("after %s: %+v", was, c.Status)
		}
	}
}

func TestWildcardOfTopLevelDomainIsRefused(t *testing.T) {
	c := renew(t, func(c *v1.Certificate) { c.Spec.Host, c.Spec.Issuer = "*.lan", v1.IssuerInternal })
	if f := c.Status.Failure; f.Reason != invalidSettings || !strings.Contains(f.Message, "*.shop.lan") {
		t.Errorf("%+v", f)
	}
}

func TestSecretOfAccount(t *testing.T) {
	for want, values := range map[string]v1.Values{
		"":              {"eab-kid": []byte("shop\n"), "eab-hmac-key": []byte("+/8=\n")},
		"not in base64": {"eab-kid": []byte("shop"), "eab-hmac-key": []byte("hidden!")},
		"both":          {"eab-kid": []byte("shop")},
		"PEM":           {"ca": []byte("hidden")},
		"none":          {"ca.crt": []byte("hidden")},
	} {
		var a Account
		switch err := a.read(values); {
		case want == "" && (err != nil || a.BindingID != "shop" || string(a.BindingKey) != "\xfb\xff"):
			t.Errorf("%+v, %v", a, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hidden")):
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestWaitAfterRefusal(t *testing.T) {
	for _, c := range []struct {
		refusal Refusal
		earlier int
		want    time.Duration
	}{
		{Refusal{Busy: true, RetryAfter: 2 * time.Second}, 0, 2 * time.Second},
		{Refusal{Busy: true, RetryAfter: 2 * time.Second}, 5, 32 * time.Second},
		{Refusal{Busy: true, RetryAfter: 2 * time.Second}, 100, maxBackoff},
		{Refusal{Busy: true, RetryAfter: 30 * time.Hour}, 0, 30 * time.Hour},
		{Refusal{Busy: true}, 0, firstBackoff},
		{Refusal{RetryAfter: 2 * time.Second}, 0, firstBackoff},
		{Refusal{}, 20, maxBackoff},
	} {
		cert, contract := meta.New[v1.Certificate]("shop"), Renewer{}.Contract()
		cert.Status.Failure.Refusals = c.earlier
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, nil, 1), &contract, noon)
		r := &renewal{tx: tx, of: cert, spec: &cert.Spec, status: &cert.Status, now: noon}
		r.backOff(&c.refusal)
		if got := cert.Status.Failure.RetryAt.Sub(noon); got != c.want {
			t.Errorf("%+v after %d others: wait = %s, want %s", c.refusal, c.earlier, got, c.want)
		}
	}
}
