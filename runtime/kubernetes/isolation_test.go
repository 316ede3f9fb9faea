package kubernetes_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
)

const closedBothWays = "policyTypes: [Ingress, Egress]"

// server returns a workload that listens on port 80.
func server(namespace, name string) string {
	return workload("Deployment", namespace, name, "", "", "ports: [{name: http, containerPort: 80}],") +
		object("Service", namespace, name, "spec: {selector: {app: "+name+"}, ports: [{port: 80}]}")
}

func asNetwork(policy string) string {
	return strings.Replace(policy, "metadata: {", "metadata: {annotations: {warren.io/as-network: 'true'}, ", 1)
}

func shareNetwork(a, b *v1.Service) bool {
	of := func(s *v1.Service) []string {
		if len(s.Spec.Networks) == 0 {
			return []string{v1.DefaultNetwork}
		}
		return s.Spec.Networks
	}
	return slices.ContainsFunc(of(a), func(n string) bool { return slices.Contains(of(b), n) })
}

// talking returns the refusals, or the pairs of services that share a network. One of other files is called stranger.
func talking(text string) string {
	objects, _, err := convert(text)
	if err != nil {
		return "refused: " + err.Error()
	}
	all := []*v1.Service{meta.New[v1.Service]("stranger")}
	var pairs []string
	for _, o := range objects {
		if s, ok := o.(*v1.Service); ok {
			for _, other := range all {
				if shareNetwork(s, other) {
					pairs = append(pairs, other.Metadata.Name+"+"+s.Metadata.Name)
				}
			}
			all = append(all, s)
		}
	}
	return strings.Join(pairs, " ")
}

func TestPoliciesBecomeNetworks(t *testing.T) {
	site := server("prod", "web") + server("prod", "db") + server("staging", "app")
	const (
		ofDB    = "podSelector: {matchLabels: {app: db}}, "
		webPods = "[{podSelector: {matchLabels: {app: web}}}]"
		route   = "---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: in, namespace: prod}, " +
			"spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}}\n"
	)
	published := strings.Replace(server("prod", "web"), "spec: {selector", "spec: {type: NodePort, selector", 1)
	chart := policy("prod", "p", ofDB+closedBothWays+", egress: [{}], ingress: [{ports: [{port: http}]}]")
	toDB := policy("prod", "q", ofDB+"ingress: [{from: "+webPods+", ports: [{port: 80}]}]")
	undeclared := strings.Replace(toDB, "port: 80", "port: 81", 1)
	metrics := strings.Replace(site, "containerPort: 80}", "containerPort: 80}, {containerPort: 81}", 2)
	for _, c := range []struct{ name, text, want string }{
		{"one direction as a network", site + server("prod", "x") + policy("prod", "p", closedBothWays+", egress: [{}]") + asNetwork(toDB),
			"prod-web+prod-db stranger+staging-app"},
		{"a server that no rule names", site + server("prod", "x") + asNetwork(toDB), "stranger+prod-web prod-web+prod-db " +
			"stranger+staging-app prod-web+staging-app stranger+prod-x prod-web+prod-x staging-app+prod-x"},
		{"a port for everybody opens no other", metrics + asNetwork(policy("prod", "q", ofDB+"ingress: [{ports: [{port: 81}]}]")),
			"stranger+prod-web stranger+staging-app prod-web+staging-app"},
		{"all declared ports", site + toDB, "NetworkPolicy/q: spec: allows prod/Deployment/db only some ports"},
		{"an undeclared port", site + undeclared, "NetworkPolicy/q: spec: lets prod/Deployment/web connect to"},
		{"an undeclared port as a network", server("prod", "web") + server("prod", "db") + asNetwork(undeclared),
			"stranger+prod-web prod-web+prod-db"},
		{"deny all", site + policy("prod", "p", closedBothWays), "stranger+staging-app"},
		{"deny all ingress", site + policy("prod", "p", ""), "stranger+staging-app"},
		{"within the namespace", site + policy("prod", "p", "ingress: [{from: [{podSelector: {}}]}]"), "prod-web+prod-db stranger+staging-app"},
		{"one client", site + policy("prod", "p", ofDB+"ingress: [{from: "+webPods+"}]"),
			"stranger+prod-web prod-web+prod-db stranger+staging-app prod-web+staging-app"},
		{"a namespace by its label", site + "---\n{apiVersion: v1, kind: Namespace, metadata: {name: staging, labels: {a: b}}}\n" +
			policy("prod", "p", "ingress: [{from: [{namespaceSelector: {matchLabels: {a: b}}}]}]"),
			"stranger+staging-app prod-web+staging-app prod-db+staging-app"},
		{"the default of charts", server("prod", "db") + chart, "allows prod/Deployment/db only some ports"},
		{"that as a network", server("prod", "db") + asNetwork(chart), "stranger+prod-db"},
		{"DNS is no peer", server("prod", "db") + web("", "") +
			policy("prod", "p", denyAll+", egress: [{to: [{namespaceSelector: {}}], ports: [{port: 53}]}]"), "stranger+web"},
		{"one direction", site + policy("prod", "p", "") + policy("prod", "q", ofDB+"ingress: [{from: "+webPods+"}]"),
			"in.yaml:16: NetworkPolicy/q: spec: prod/Deployment/web may connect to prod/Deployment/db, but prod/Deployment/db not to"},
		{"no declared port", server("prod", "web") + workload("Deployment", "prod", "db", "", "", "") + policy("prod", "p", ofDB),
			"but prod/Deployment/web not to prod/Deployment/db"},
		{"one of two ports", strings.Replace(site, "containerPort: 80}", "containerPort: 80}, {containerPort: 81}", 1) +
			policy("prod", "p", "ingress: [{from: [{podSelector: {}}], ports: [{port: 80}]}]"), "not to port 81 of prod/Deployment/web"},
		{"a published port", published + policy("prod", "p", ""), "port 80 of prod/Deployment/web, which is published"},
		{"a port for all", published + policy("prod", "p", "ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0}}]}]"), ""},
		{"a route", site + route + policy("prod", "p", ""), "admits no ingress controller"},
		{"a route for a controller", site + route + policy("prod", "p", "ingress: [{from: [{namespaceSelector: {matchLabels: {a: b}}}]}]"),
			"stranger+staging-app"},
	} {
		got := talking(c.text)
		isRefusal := strings.Contains(c.want, "/") || strings.Contains(c.want, "admits")
		if got != c.want && (!isRefusal || !strings.Contains(got, c.want)) {
			t.Errorf("%s gives %s\nwant %s", c.name, got, c.want)
		}
	}
}

// Each workload gets a policy that names its peers. Files are accepted just if the networks are what they say.
func TestNetworksMatchRandomPolicies(t *testing.T) {
	const n = 6
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var allowed [n][n]bool
		for a := range n {
			for b := range a {
				allowed[a][b] = r.IntN(2) == 0
				allowed[b][a] = allowed[a][b]
			}
		}
		isUneven := seed%4 == 0
		allowed[1][0] = allowed[1][0] != isUneven
		var text string
		var want []string
		for to := range n {
			peers := []string{"nobody"}
			for from := range n {
				if allowed[from][to] {
					peers = append(peers, fmt.Sprint("s", from))
				}
				if allowed[from][to] && from < to {
					want = append(want, fmt.Sprintf("s%d+s%d", from, to))
				}
			}
			name := fmt.Sprint("s", to)
			text += server("default", name) + policy("default", name, "podSelector: {matchLabels: {app: "+name+"}}, ingress: [{from: "+
				"[{podSelector: {matchExpressions: [{key: app, operator: In, values: ["+strings.Join(peers, ",")+"]}]}}]}]")
		}
		if got := talking(text); isUneven != strings.HasPrefix(got, "refused") || !isUneven && got != strings.Join(want, " ") {
			t.Fatalf("seed %d gives %s\nwant %s, or a refusal: %t", seed, got, want, isUneven)
		}
	}
}

func TestPoliciesInACluster(t *testing.T) {
	db, app, closed := server("prod", "db"), server("prod", "app"), policy("prod", "p", closedBothWays)
	open := policy("prod", "p", closedBothWays+", ingress: [{}], egress: [{}]")
	staging, oneWay := server("staging", "app"), policy("prod", "p", "")
	forApp := asNetwork(policy("prod", "p", "podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: app}}}]}]"))
	for _, c := range []struct{ name, before, text, pruned, want string }{
		{"a new workload", staging, db + oneWay, "", "service/prod-db would not reach service/staging-app"},
		{"two new ones", web("", ""), staging + db + oneWay, "", "give NetworkPolicy/p the annotation warren.io/as-network"},
		{"a new job", staging, hook("pre-install", "1") + oneWay, "", "would not reach service/staging-app"},
		{"as a network", db + staging, db + asNetwork(oneWay), "", ""},
		{"apart already", db + staging + hook("pre-install", "1") + oneWay, db + hook("pre-install", "1") + oneWay, "", ""},
		{"a peer in other files", app, db + forApp, "", "service/prod-app would not reach service/prod-db"},
		{"a peer that comes later", db + forApp, app, "", "apply them together"},
		{"a peer in the same files", db + forApp, app + db + forApp, "", ""},
		{"again", db + closed, db + closed, "", ""},
		{"without its policy", db + closed, db, "", "would lose the limits"},
		{"its policy is pruned", db + closed, db, "site", ""},
		{"lifted", db + closed, db + open, "", ""},
		{"after it was lifted", db + open, db, "", ""},
		{"a newcomer", db + closed, app, "", "NetworkPolicy/p of service/prod-db also selects service/prod-app"},
		{"a newcomer with the policy", db + closed, app + closed, "", ""},
		{"a policy for others", db, app + closed, "", "also selects service/prod-db, which is not in these files"},
		{"a policy for what is pruned", db, app + closed, "site", ""},
		{"a connection that is allowed", db + server("staging", "app"), db + policy("prod", "p", ""), "",
			"service/prod-db would no longer reach service/staging-app"},
		{"no connection is allowed", db + server("staging", "app"), db + closed, "", ""},
	} {
		in := newCluster(t)
		before, _, err := convert(c.before)
		if err == nil {
			_, err = manifest.Apply(t.Context(), in.Store, before, manifest.Options{Set: "site"})
		}
		objects, _, wrong := convert(c.text)
		if err != nil || wrong != nil {
			t.Fatal(c.name, err, wrong)
		}
		err = kubernetes.CheckPolicies(t.Context(), in.Store, objects, c.pruned)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s gives %v, want %q", c.name, err, c.want)
		}
	}
}

func TestClientOfAPolicyStaysInItsProject(t *testing.T) {
	objects, _, err := convert(server("prod", "web") + server("prod", "db") +
		policy("prod", "p", "podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]"))
	if err != nil {
		t.Fatal(err)
	}
	client, db := objects[0].(*v1.Service), objects[1].(*v1.Service)
	projects.Confine(client, "prod")
	projects.Confine(db, "prod")
	if want := append([]string{"prod-default"}, db.Spec.Networks...); !slices.Equal(client.Spec.Networks, want) {
		t.Errorf("the client has the networks %v, want %v", client.Spec.Networks, want)
	}
}
