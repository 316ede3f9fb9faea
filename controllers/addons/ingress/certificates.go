package ingress

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Memory has the parsed certificates of each Ingress, since checking a key takes much longer than the rest of a run. It may be nil.
type Memory struct {
	parsed map[string]map[v1.Source]parsed
}

type parsed struct {
	leaf *x509.Certificate // nil if there is none
	err  error
}

func (m *Memory) of(ingress string) map[v1.Source]parsed {
	if m == nil {
		return nil
	}
	return m.parsed[ingress]
}

func (m *Memory) set(ingress string, all map[v1.Source]parsed) {
	switch {
	case m == nil:
	case len(all) == 0:
		delete(m.parsed, ingress)
	case m.parsed == nil:
		m.parsed = map[string]map[v1.Source]parsed{ingress: all}
	default:
		m.parsed[ingress] = all
	}
}

// certificates is the choice of certificates for an Ingress.
type certificates struct {
	served         []v1.ServedCertificate
	secrets        map[string]int64
	fault, pending problem

	tx          *control.Tx
	ing         *v1.Ingress
	known, used map[v1.Source]parsed
	before      map[string]v1.ServedCertificate // by host
	position    map[v1.Source]int               // in served
}

// maxRecheck limits the wait for an expiry, since the clock may be set meanwhile.
const maxRecheck = time.Hour

func (c Ingresses) certificates(tx *control.Tx, ing *v1.Ingress) *certificates {
	x := &certificates{tx: tx, ing: ing, known: c.Memory.of(ing.Metadata.Name), used: map[v1.Source]parsed{},
		before: map[string]v1.ServedCertificate{}, position: map[v1.Source]int{}}
	for _, s := range ing.Status.Certificates {
		for _, host := range s.Hosts {
			x.before[host] = s
		}
	}
	for _, t := range v1.TLSSources(ing) {
		x.choose(t)
	}
	c.Memory.set(ing.Metadata.Name, x.used)
	return x
}

// choose gives each host the certificate of a source if that is good. Otherwise it keeps the one that it has, unless that has expired, too.
func (x *certificates) choose(t v1.TLSSource) {
	source, leaf, unusable := x.load(t.Source)
	for _, host := range t.Hosts {
		p := unusable
		before, has := x.before[host]
		valid := has && x.tx.Now().Before(before.NotAfter)
		if leaf != nil {
			p = x.check(t.Source, leaf, host)
		} else if valid && before.Source == source { // this leader is locked, and an earlier one has checked it
			p = problem{}
			x.recheckAt(before.NotAfter)
		}
		switch {
		case leaf != nil && (p.reason == "" || !valid):
			x.serve(host, source, leaf.NotAfter)
		case has:
			x.serve(host, before.Source, before.NotAfter)
		}
		if p.reason != "" {
			x.report(t, host, p, valid && before.Source != source)
		}
	}
}

func (x *certificates) report(t v1.TLSSource, host string, p problem, kept bool) {
	first := &x.fault
	if t.Issued() {
		why := v1.IssueProblem(x.ing, t.Source.Name)
		if p.reason != v1.IngressCertificateExpired {
			first, p = &x.pending, problemf(v1.IngressIssuing, "the certificate of %s has not been issued yet", cmp.Or(host, "other hosts"))
		}
		if why != "" {
			p.message += ": " + why
		}
	}
	if kept {
		p.message += "; the previous certificate is served"
	}
	*first = cmp.Or(*first, p)
}

func (x *certificates) serve(host string, s v1.Source, notAfter time.Time) {
	i, ok := x.position[s]
	if !ok {
		i = len(x.served)
		x.position[s], x.served = i, append(x.served, v1.ServedCertificate{Source: s, NotAfter: notAfter.UTC()})
	}
	x.served[i].Hosts = append(x.served[i].Hosts, host)
}

// load returns the present version of a source and its certificate, or why there is none.
func (x *certificates) load(key meta.Key) (s v1.Source, leaf *x509.Certificate, why problem) {
	var o meta.Object
	if key.Kind == v1.SecretKind.Name {
		if secret, ok := control.Get[v1.Secret](x.tx, key.Name); ok {
			if o = secret; x.secrets == nil {
				x.secrets = map[string]int64{}
			}
			x.secrets[key.Name] = v1.ContentVersion(o)
		}
	} else if issued, ok := control.Get[v1.Certificate](x.tx, key.Name); ok {
		o = issued
	}
	if o == nil {
		return s, nil, problemf(v1.IngressCertificateMissing, "%s does not exist", describe(key))
	}
	s = v1.Source{Kind: key.Kind, Name: key.Name, Version: v1.ContentVersion(o)}
	p, ok := x.known[s]
	if !ok {
		values, err := v1.ValuesOf(o)
		if err != nil {
			return s, nil, problemf(v1.IngressCertificateMissing, "%s: %v", describe(key), err)
		}
		p.leaf, p.err = parse(values)
	}
	if x.used[s] = p; p.err != nil {
		return s, nil, problemf(v1.IngressCertificateInvalid, "%s: %v", describe(key), p.err)
	}
	return s, p.leaf, problem{}
}

func parse(values v1.Values) (*x509.Certificate, error) {
	for _, key := range []string{v1.TLSCert, v1.TLSKey} {
		if len(values[key]) == 0 {
			return nil, fmt.Errorf("it has no key %s", key)
		}
	}
	pair, err := tls.X509KeyPair(values[v1.TLSCert], values[v1.TLSKey])
	if err != nil {
		return nil, fmt.Errorf("%s and %s are not a PEM certificate and its key: %s", v1.TLSCert, v1.TLSKey, strings.TrimPrefix(err.Error(), "tls: "))
	}
	return pair.Leaf, nil
}

// check returns why clients would refuse a certificate for a host, whomever they trust.
func (x *certificates) check(key meta.Key, leaf *x509.Certificate, host string) problem {
	const layout = "2006-01-02 15:04 MST"
	switch now := x.tx.Now(); {
	case !coversHost(leaf, host):
		names := "no host (it lacks subject alternative names)"
		if len(leaf.DNSNames) > 0 {
			names = strings.Join(leaf.DNSNames[:min(len(leaf.DNSNames), 3)], ", ")
		}
		return problemf(v1.IngressCertificateInvalid, "%s is not valid for %s, but for %s", describe(key), host, names)
	case now.Before(leaf.NotBefore):
		x.recheckAt(leaf.NotBefore)
		return problemf(v1.IngressCertificateExpired, "%s is not valid before %s", describe(key), leaf.NotBefore.UTC().Format(layout))
	case !now.Before(leaf.NotAfter):
		x.recheckAt(now.Add(maxRecheck))
		return problemf(v1.IngressCertificateExpired, "%s expired at %s", describe(key), leaf.NotAfter.UTC().Format(layout))
	}
	x.recheckAt(leaf.NotAfter)
	return problem{}
}

func coversHost(leaf *x509.Certificate, host string) bool {
	if strings.HasPrefix(host, "*.") {
		return slices.ContainsFunc(leaf.DNSNames, func(name string) bool { return strings.EqualFold(name, host) })
	}
	return host == "" || leaf.VerifyHostname(host) == nil
}

func (x *certificates) recheckAt(t time.Time) {
	x.tx.RequeueAfter(min(t.Sub(x.tx.Now()), maxRecheck))
}

func describe(key meta.Key) string { return strings.ToLower(key.Kind) + " " + key.Name }
