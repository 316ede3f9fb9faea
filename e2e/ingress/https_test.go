//go:build e2e

package ingress

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// consoleConfig speaks only HTTPS at 8443, and only HTTP at 8080.
const consoleConfig = `user root; daemon off; master_process off; pid /dev/null; error_log stderr;
events {}
http {
	access_log off;
	server {
		listen 8080;
		listen 8443 ssl;
		ssl_certificate /tls/tls.crt;
		ssl_certificate_key /tls/tls.key;
		return 200 "$scheme $host";
	}
}
`

func console(t *testing.T) string {
	return certificate(t, "self-signed", 1, "elsewhere.test") +
		object("Config", "console", fmt.Sprintf("{data: {nginx.conf: %q}}", consoleConfig)) +
		object("Service", "console", `{image: "warren.io/nginx:1", args: [/conf/nginx.conf], readiness: {http: {port: 8080}},
  ports: [{port: 80, targetPort: 8080}, {port: 443, targetPort: 8443}],
  mounts: [{secret: self-signed, path: /tls}, {config: console, path: /conf}]}`)
}

func consoleRoute(name, more string) string {
	return object("Ingress", name, fmt.Sprintf("{rules: [{host: %s.test, service: console, %s}]}", name, more))
}

func TestHTTPSBackend(t *testing.T) {
	s := newSite(t, "m1", "w1")
	m := s.manager
	apply := func(code int, words, rule string) {
		t.Helper()
		s.manager.Feed(consoleRoute("unifi", rule), "apply", "-f", "-", "--wait").Want(code, words)
	}
	m.Apply(console(t)+consoleRoute("plain", "port: 80")+
		consoleRoute("moved", "port: 443, redirect: {to: 'https://unifi.test/'}"), "--wait")

	apply(3, "port 8443 of service console speaks only HTTPS; set protocol: HTTPS", "port: 443")
	s.manager.Try("get", "ingress/unifi").Want(0, "WrongProtocol")
	s.manager.Try("why", "ingress/unifi").Want(0, "set protocol: HTTPS")
	s.manager.Try("wait", "ingress/plain", "ingress/moved", "--for", "condition=Ready").Want(0, "")

	revision := func() string { return m.Ctl("get", "ingress/unifi", "-o", "jsonpath={.metadata.revision}") }
	s.Await("both nodes have reported", func() bool { return strings.Count(m.Ctl("get", "nodes", "-o", "yaml"), "speaks only") == 2 })
	before := revision()
	for _, n := range s.Nodes {
		if a := s.get(n, "http://unifi.test/"); a.code != 400 {
			t.Errorf("%s answers %+v", n.Name, a)
		}
	}
	s.restart(s.Nodes[1], os.Kill)
	if after := revision(); after != before {
		t.Errorf("requests and a restart of warren have changed the Ingress from revision %s to %s", before, after)
	}

	apply(3, "does not speak TLS; remove protocol: HTTPS", "port: 80, protocol: HTTPS")
	apply(0, "", "port: 443, protocol: HTTPS")
	s.manager.Try("describe", "ingress/unifi").Want(0, "console:443 by HTTPS")
	for _, n := range s.Nodes {
		if a := s.get(n, "http://unifi.test/"); a.body != "https unifi.test" {
			t.Errorf("%s answers %+v", n.Name, a)
		}
	}
}
