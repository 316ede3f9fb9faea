package access

import (
	"reflect"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// A worker sees what it serves of an Ingress, but neither the account at the issuer nor what changes with the reports of other nodes.
func TestWorkerSeesRoutes(t *testing.T) {
	want := meta.New[v1.Ingress]("shop")
	want.Spec.Rules, want.Spec.TLS = []v1.IngressRule{{Host: "shop.test", Service: "web"}}, []v1.IngressTLS{{Issuer: v1.IssuerACME}}
	want.Status.Turn, want.Status.Challenges = 7, map[string]string{"shop.test": "thumbprint"}
	want.Status.Certificates = []v1.ServedCertificate{{Hosts: []string{"shop.test"}, Source: v1.Source{Kind: "Certificate", Name: "shop.test", Version: 3}}}
	whole := meta.CloneOf(want)
	whole.Spec.TLS[0].ACME = v1.ACME{Email: "ops@example.org", Secret: "account"}
	whole.Status.Served, whole.Status.Conditions = true, meta.Conditions{{Type: v1.ConditionReady}}
	if got := visibleTo("w1", whole); !reflect.DeepEqual(got, meta.Object(want)) || whole.Spec.TLS[0].ACME.Email == "" {
		t.Errorf("of %+v a worker sees %+v", whole, got)
	}
}
