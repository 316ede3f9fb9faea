package v1

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
)

func ingressWithTLS(hosts, tls string) (meta.Object, *meta.Problems) {
	var rules []string
	for host := range strings.SplitSeq(hosts, ",") {
		rules = append(rules, fmt.Sprintf(`{"host":%q,"service":"web"}`, host))
	}
	return Kinds.DecodeStrict(fmt.Appendf(nil, `{"apiVersion":"warren.io/v1","kind":"Ingress","metadata":{"name":"a"},"spec":{"rules":[%s],"tls":[%s]}}`,
		strings.Join(rules, ","), tls))
}

func TestTLSProblems(t *testing.T) {
	for _, c := range []struct{ hosts, tls, want string }{
		{"a.org,", `{"secret":"a"}`, ""},
		{"*.a.org", `{"issuer":"ACME","hosts":["x.a.org"]}`, ""},
		{"x.a.org,", `{"issuer":"Internal","hosts":["*.a.org","192.0.2.1","::1"]}`, ""},
		{"a.org", `{}`, "spec.tls[0]: needs either secret or issuer"},
		{"a.org", `{"issuer":"acme"}`, `spec.tls[0].issuer: "acme" is not allowed; did you mean "ACME"?`},
		{"*.a.org", `{"issuer":"ACME"}`, "spec.tls[0]: ACME cannot validate the wildcard *.a.org"},
		{"", `{"issuer":"ACME","hosts":["192.0.2.1"]}`, "spec.tls[0].hosts[0]: ACME only supports host names"},
		{"a.org,", `{"issuer":"Internal"}`, "spec.tls[0]: a rule has no host"},
		{"a.org", `{"secret":"a","hosts":["b.org"]}`, "spec.tls[0].hosts[0]: no rule is for b.org"},
		{"", `{"secret":"a","hosts":["A.org:443"]}`, "spec.tls[0].hosts[0]: is not a valid host"},
		{"", `{"secret":"a","hosts":["0::1"]}`, "spec.tls[0].hosts[0]: write this address as ::1"},
		{"a.org", `{"secret":"a","hosts":["a.org"]},{"secret":"b","hosts":["a.org"]}`, "spec.tls[1].hosts[0]: a.org is also in spec.tls[0]"},
		{"a.org", `{"secret":"a"},{"secret":"b"}`, "spec.tls[1].hosts: is required"},
		{"a.org", `{"secret":"a","hosts":["*.org"]},{"issuer":"ACME"}`, "spec.tls[1]: has no effect"},
		{"a.org", `{"secret":"a","acme":{"email":"a@a.org"}}`, "spec.tls[0].acme: has no effect"},
		{"a.org", `{"issuer":"ACME","acme":{"directory":"http://ca/dir"}}`, "spec.tls[0].acme.directory: is not the address"},
		{"a.org", `{"issuer":"ACME","acme":{"email":"a"}}`, "spec.tls[0].acme.email:"},
	} {
		if _, p := ingressWithTLS(c.hosts, c.tls); !strings.HasPrefix(p.Error(), c.want) || (p.Err() == nil) != (c.want == "") {
			t.Errorf("%s with %s: got %q, want %q", c.hosts, c.tls, p.Error(), c.want)
		}
	}
}

func TestTLSSources(t *testing.T) {
	o, p := ingressWithTLS("a.org,b.org,x.c.org", `{"issuer":"ACME"},{"secret":"c","hosts":["*.c.org"]}`)
	if p.Err() != nil {
		t.Fatal(p)
	}
	// Stored certificates are found by these names.
	const want = "[{[a.org] Certificate/a.org-2e40b73e} {[b.org] Certificate/b.org-c0b7c463} {[*.c.org] Secret/c}]"
	if got := fmt.Sprint(TLSSources(o.(*Ingress))); got != want {
		t.Errorf("got %s", got)
	}
}

func TestCertificateNamesAreValidAndDistinct(t *testing.T) {
	long, seen := strings.Repeat("a", 60), map[string]bool{}
	for _, host := range []string{"*.a.org", "wildcard.a.org", "::1", "1", long + ".a.org", long + ".b.org"} {
		for _, issuer := range []IssuerType{IssuerACME, IssuerInternal} {
			name := (&CertificateSpec{Host: host, Issuer: issuer}).Name()
			if why := meta.CheckName(name); why != "" || seen[name] {
				t.Errorf("%s has the name %s: %s", host, name, why)
			}
			seen[name] = true
		}
	}
}
