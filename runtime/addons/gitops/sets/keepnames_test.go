package sets

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
)

// Manifests of Kubernetes that move from apply to git, the kiosk or a bundle keep their service.
func TestRevisionsKeepNames(t *testing.T) {
	s := newStore()
	earlier := meta.New[v1.Service]("web")
	earlier.Spec.Image = "hello:1"
	if _, err := manifest.Apply(t.Context(), s.Admit(s.Store), []meta.Object{earlier}, manifest.Options{}); err != nil {
		t.Fatal(err)
	}
	request := func(image string) Request {
		objects, err := kubernetes.Load([]manifest.Text{{Data: []byte(
			"{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: prod}, spec: {containers: [{name: c, image: '" + image + "'}]}}")}})
		if err != nil {
			t.Fatal(err)
		}
		return Request{Source: Source{Set: "shop"}, Version: v1.SetVersion{Name: image}, Objects: objects}
	}
	if _, err := s.Submit(t.Context(), request("hello:1")); err == nil || !strings.Contains(err.Error(), "service/web may be prod/Pod/web") {
		t.Errorf("a service without a namespace: %v", err)
	}
	earlier.Metadata.Annotate(v1.AnnotationKubernetes, "prod")
	if _, err := manifest.Apply(t.Context(), s.Admit(s.Store), []meta.Object{earlier}, manifest.Options{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Submit(t.Context(), request("hello:1")); err != nil {
		t.Fatal(err)
	}
	set, err := s.Get(t.Context(), "shop")
	if err != nil {
		t.Fatal(err)
	}
	if all, err := s.objects(t.Context(), set.Spec.Wanted); err != nil || len(all) != 1 || all[0].Key() != earlier.Key() {
		t.Errorf("the revision has %v, %v", all, err)
	}
}

// Files with a policy that bound nothing within the cluster are read again, and must not part what runs.
func TestRevisionKeepsAllowedConnections(t *testing.T) {
	s := newStore()
	broker, web := meta.New[v1.Service]("broker"), meta.New[v1.Service]("prod-web")
	broker.Spec.Image, broker.Spec.Ports, web.Spec.Image = "broker:1", []v1.ServicePort{{Port: 1883}}, "web:1"
	web.Metadata.Annotate(v1.AnnotationKubernetes, "prod/Pod/web")
	if _, err := manifest.Apply(t.Context(), s.Admit(s.Store), []meta.Object{broker, web}, manifest.Options{}); err != nil {
		t.Fatal(err)
	}
	for types, isRefused := range map[string]bool{"Ingress": true, "Ingress, Egress": false} {
		objects, err := kubernetes.Load([]manifest.Text{{Data: []byte(
			"{apiVersion: v1, kind: Pod, metadata: {name: web, namespace: prod}, spec: {containers: [{name: c, image: 'web:1'}]}}\n---\n" +
				"{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p, namespace: prod}, spec: {policyTypes: [" + types + "]}}")}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.Submit(t.Context(), Request{Source: Source{Set: "shop"}, Version: v1.SetVersion{Name: types}, Objects: objects})
		if isRefused != (err != nil) || isRefused && !strings.Contains(err.Error(), "would no longer reach service/broker") {
			t.Errorf("a policy for %s: %v", types, err)
		}
	}
}
