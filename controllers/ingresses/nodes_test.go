package ingresses

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

func TestNodeWithoutSteps(t *testing.T) {
	old := meta.New[v1.Node]("old")
	old.Status.Version = "0.2.1"
	old.Status.Features = append(old.Status.Features, "Ingress")
	old.Status.State = v1.NodeReady
	admin := meta.New[v1.Ingress]("admin")
	admin.Spec.Rules = []v1.IngressRule{{Path: "/admin", Service: "web", Allow: &v1.IngressAllow{}}}
	contract := Controller{}.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{old, admin}, 1), &contract, time.Time{})
	for want, spec := range map[string]v1.IngressSpec{
		"":               {},
		"trustedProxies": {TrustedProxies: []string{"192.0.2.1"}},
		"accessLog":      {AccessLog: true},
		"with steps":     {Rules: []v1.IngressRule{{Rewrite: &v1.IngressRewrite{}}}},
		"above them":     {Rules: []v1.IngressRule{{Path: "/", Service: "web"}}},
	} {
		ing := &v1.Ingress{Spec: spec}
		fault, _, _ := selectNodes(tx, ing).progress(ing, &ing.Status)
		explains := strings.Contains(fault.message, want) && !strings.Contains(fault.message, "spec.nodes")
		if !explains || (fault.reason == v1.IngressOldNode) != (want != "") {
			t.Errorf("fault = %v, want %q", fault, want)
		}
	}
}
