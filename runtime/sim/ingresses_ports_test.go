package sim

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

func TestRouteKeepsItsPort(t *testing.T) {
	f := newFront(t, 1)
	setPorts := func(ports string) {
		f.apply("Service", "web", "{image: 'hello:1', replicas: 3, readiness: {tcp: {port: 8080}}, ports: ["+ports+"]}")
	}
	f.apply("Ingress", "shop", shop)
	f.becomes("shop", v1.IngressServing, "")
	for _, others := range []string{"{port: 9090}", "{port: 22}, {port: 9090}"} {
		setPorts(others + ", {port: 80, targetPort: 8080}")
		f.watch(10*time.Second, func() {
			backends, ready := f.nodes[0].proxy.Config.Routes[0].Backends, v1.IngressReady(f.ingress("shop"))
			if len(backends) == 0 || backends[0].Port() != 8080 || ready.Reason == v1.IngressPortMissing {
				t.Fatalf("with %s the route leads to %v, and the Ingress is %+v", others, backends, ready)
			}
		})
	}
	f.becomes("shop", v1.IngressServing, "")

	setPorts("{port: 22}, {port: 9090}")
	f.becomes("shop", v1.IngressPortMissing, "name one in the rule")
}
