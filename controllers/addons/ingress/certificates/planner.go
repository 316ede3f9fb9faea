package certificates

import (
	"context"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Planner creates the Certificates and Issuers that Ingresses ask for, and deletes Certificates that are of no more use. It looks at all
// Ingresses at once, since they share both.
type Planner struct{ Keys Keys }

// Contract implements control.Controller.
func (Planner) Contract() control.Contract {
	return control.Contract{
		Name: "certificates", Runs: control.OnLeader,
		Reads: []control.Input{
			{Kind: "Ingress", Same: control.Same(sameContent)}, {Kind: "Cluster", Same: control.Same(sameContent)},
			{Kind: "Certificate"}, {Kind: "Issuer"},
		},
		Writes: []string{"Issuer", "Certificate", "Certificate.spec.acme", "Certificate.status.ingresses", "Ingress.status.tls"},
	}
}

func sameContent(a, b meta.Object) bool { return v1.ContentVersion(a) == v1.ContentVersion(b) }

// maxErrors limits the errors in the status of an Ingress.
const maxErrors = 20

// wish is a certificate that Ingresses ask for.
type wish struct {
	spec      *v1.CertificateSpec
	ingresses []string
}

// plan is one reconcile.
type plan struct {
	Planner
	tx       *control.Tx
	wishes   map[string]*wish  // by the name of the Certificate
	problems map[string]string // by the name of an Issuer that was looked at: why it cannot be created, or ""
}

// Reconcile implements control.Controller.
func (c Planner) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	p := &plan{Planner: c, tx: tx, wishes: map[string]*wish{}, problems: map[string]string{}}
	ingresses := control.List[v1.Ingress](tx)
	for _, i := range ingresses {
		for _, spec := range v1.WantedCertificates(i) {
			name := spec.Name()
			if p.wishes[name] == nil {
				p.wishes[name] = &wish{spec: spec}
			}
			p.wishes[name].ingresses = append(p.wishes[name].ingresses, i.Metadata.Name)
		}
	}
	awaited := map[string]bool{} // hosts
	for _, name := range meta.SortedKeys(p.wishes) {
		w := p.wishes[name]
		p.createIssuer(w.spec)
		if !p.grant(name, w) {
			awaited[w.spec.Host] = true
		}
	}
	for _, cert := range control.List[v1.Certificate](tx) {
		if p.wishes[cert.Metadata.Name] == nil {
			p.retire(cert, awaited[cert.Spec.Host])
		}
	}
	for _, i := range ingresses {
		if status := p.statusOf(i); p.hasRoom() {
			control.Modify(tx, i, func(i *v1.Ingress) { i.Status.TLS = status })
		}
	}
	return tx.Result(), nil
}

// hasRoom reports whether the commit takes another write, and leaves the rest to the next one otherwise.
func (p *plan) hasRoom() bool {
	if p.tx.Room() == 0 {
		p.tx.Requeue()
	}
	return p.tx.Room() > 0
}

// createIssuer creates the issuer of a certificate, unless it exists.
func (p *plan) createIssuer(of *v1.CertificateSpec) {
	name := of.IssuerName()
	if _, seen := p.problems[name]; seen {
		return
	}
	p.problems[name] = ""
	if _, exists := control.Get[v1.Issuer](p.tx, name); exists || forbidden(p.tx, of) != "" {
		return
	}
	made := control.Work[v1.IssuerSpec]{Key: name, Run: func(ctx context.Context) (v1.IssuerSpec, error) {
		return p.Keys.NewIssuer(ctx, of.Issuer, of.ACME.Directory)
	}}.Want(p.tx)
	if made.Err != nil {
		p.problems[name] = "cannot create the issuer " + name + ": " + made.Err.Error()
	}
	if made.Done() && p.hasRoom() {
		issuer := meta.New[v1.Issuer](name)
		issuer.Spec = made.Value
		p.tx.Create(issuer)
		p.tx.Event(issuer, "Created", "has a new key")
	}
}

// forbidden returns why the leader may not talk to the issuer of a certificate, or "".
func forbidden(tx *control.Tx, c *v1.CertificateSpec) string {
	if c.Issuer != v1.IssuerACME {
		return ""
	}
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		cluster = &v1.Cluster{}
	}
	return cluster.Spec.CheckACMEDirectory(c.ACME.Directory)
}

// grant creates or updates a Certificate, and reports whether it is ready.
func (p *plan) grant(name string, w *wish) bool {
	cert, exists := control.Get[v1.Certificate](p.tx, name)
	switch {
	case !p.hasRoom():
	case !exists:
		made := meta.New[v1.Certificate](name)
		made.Spec, made.Status.Ingresses = *w.spec, w.ingresses
		p.tx.Create(made)
	case unreadable(cert) == "" && (cert.Spec.ACME != w.spec.ACME || !slices.Equal(cert.Status.Ingresses, w.ingresses)):
		control.Modify(p.tx, cert, func(c *v1.Certificate) { c.Spec.ACME, c.Status.Ingresses = w.spec.ACME, w.ingresses })
	}
	return exists && cert.Status.Conditions.Find(v1.ConditionReady).Status == meta.True
}

// retire deletes a Certificate that no Ingress asks for, unless one that comes back would have to order again, or would get around a
// backoff, or its host is still served with it while another issuer is awaited.
func (p *plan) retire(cert *v1.Certificate, awaited bool) {
	st, now := &cert.Status, p.tx.Now()
	until := st.Failure.RetryAt
	if (cert.Spec.Issuer == v1.IssuerACME || awaited) && st.Issued.NotAfter.After(until) {
		until = st.Issued.NotAfter
	}
	if ends := cert.Metadata.Created.Add(orderLifetime); st.Order != "" && ends.After(until) {
		until = ends
	}
	switch {
	case !p.hasRoom():
	case !until.After(now):
		p.tx.Delete(cert)
	default:
		p.tx.RequeueAfter(waitUntil(until, now))
		if unreadable(cert) == "" {
			control.Modify(p.tx, cert, func(c *v1.Certificate) { c.Status.Ingresses = nil })
		}
	}
}

// orderLifetime is how long the first order of a Certificate is kept for an Ingress that may come back.
const orderLifetime = 24 * time.Hour

func (p *plan) statusOf(i *v1.Ingress) v1.IngressTLSStatus {
	thumbprints, errs := map[string]string{}, map[string]string{}
	for _, spec := range v1.WantedCertificates(i) {
		name, issuer := spec.Name(), spec.IssuerName()
		if x, ok := control.Get[v1.Issuer](p.tx, issuer); ok && x.Spec.Thumbprint != "" {
			thumbprints[issuer] = x.Spec.Thumbprint
		}
		problem := p.problems[issuer]
		if cert, ok := control.Get[v1.Certificate](p.tx, name); ok && problem == "" {
			problem = cert.Status.Failure.Message
		}
		if problem != "" && len(errs) < maxErrors {
			errs[name] = problem
		}
	}
	return v1.IngressTLSStatus{Thumbprints: thumbprints, Errors: errs}
}
