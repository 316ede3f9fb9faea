package sim

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// front is a cluster with the service web, for tests of Ingresses.
type front struct {
	*Cluster
	t *testing.T
}

func newFront(t *testing.T, seed uint64) front {
	f := front{New(Config{Seed: seed, Nodes: 3, Lag: 200 * time.Millisecond, StepTime: time.Second, Managers: 3}), t}
	f.web("hello:1", 3)
	settle(t, f.Cluster, time.Minute)
	return f
}

func (f front) web(image string, replicas int) {
	put(f.t, f.Cluster, Service("web", image, replicas, func(s *v1.Service) {
		s.Spec.Ports, s.Spec.Readiness = []v1.ServicePort{{Port: 80, TargetPort: 8080}}, &v1.Readiness{TCP: &v1.TCPCheck{Port: 8080}}
	}))
}

func (f front) parse(text string) []meta.Object {
	f.t.Helper()
	docs, err := manifest.Reader{}.Parse(manifest.Text{Name: "front.yaml", Data: []byte(text)})
	if err != nil {
		f.t.Fatal(err)
	}
	return manifest.Objects(docs)
}

func manifestOf(kind, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: %s\nmetadata: {name: %s}\nspec: %s\n", kind, name, spec)
}

func (f front) apply(kind, name, spec string) {
	f.t.Helper()
	o := f.parse(manifestOf(kind, name, spec))[0]
	if err := f.User(store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}); err != nil {
		f.t.Fatal(err)
	}
}

func (f front) ingress(name string) *v1.Ingress {
	f.t.Helper()
	o, err := f.store.Get(f.t.Context(), meta.Key{Kind: "Ingress", Name: name})
	if err != nil {
		f.t.Fatal(err)
	}
	return o.(*v1.Ingress)
}

// watch runs the cluster, and calls check all along.
func (f front) watch(d time.Duration, check func()) {
	f.t.Helper()
	for end := f.now.Add(d); f.now.Before(end); check() {
		if err := f.Run(10 * time.Millisecond); err != nil {
			f.t.Fatal(err)
		}
	}
}

// becomes requires a state of an Ingress after some time.
func (f front) becomes(name, reason, words string) {
	f.t.Helper()
	f.watch(30*time.Second, func() {})
	if c := v1.IngressReady(f.ingress(name)); c.Reason != reason || !strings.Contains(c.Message, words) || (c.Status == meta.True) != (reason == v1.IngressServing) {
		f.t.Fatalf("ingress %s is %+v, want %s and %q", name, c, reason, words)
	}
}

// certificate writes a Secret with a certificate that is valid from the start of the simulation.
func (f front) certificate(secret string, lasts time.Duration, hosts ...string) {
	f.t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(f.now.Unix()), DNSNames: hosts, NotBefore: start, NotAfter: f.now.Add(lasts)}
	chain, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		f.t.Fatal(err)
	}
	private, _ := x509.MarshalPKCS8PrivateKey(key)
	f.apply("Secret", secret, fmt.Sprintf("{stringData: {tls.crt: %q, tls.key: %q}}",
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chain}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})))
}

const shop = "{rules: [{host: shop.test, service: web}]}"

// No task is stopped while the ingress of any node sends requests to it, although that takes longer than the kernel to follow.
func TestIngressLetsTasksLeaveInOrder(t *testing.T) {
	for seed := range uint64(10) {
		f := newFront(t, seed)
		f.apply("Ingress", "shop", shop)
		f.becomes("shop", v1.IngressServing, "")
		f.check.inOrder = true
		for _, change := range []func(){
			func() { f.web("hello:2", 3) }, func() { f.web("hello:2", 1) }, func() { f.web("hello:3", 4) },
			func() { f.setNodeSpec(0, gentle) }, f.deleteTask, f.managers.ReplaceLeader, func() { f.web("hello:1", 2) },
		} {
			change()
			f.watch(f.upTo(10*time.Second), func() {})
		}
		settle(t, f.Cluster, 2*time.Minute)
	}
}

func TestIngressIsReadyOnlyWhenServed(t *testing.T) {
	for seed := range uint64(5) {
		f := newFront(t, seed)
		for i := range 3 {
			path := fmt.Sprint("/v", i)
			f.apply("Ingress", "shop", "{rules: [{path: "+path+", service: web}]}")
			f.watch(10*time.Second, func() {
				for _, n := range f.nodes {
					if routes := n.proxy.Config.Routes; v1.IngressReady(f.ingress("shop")).Status == meta.True && (len(routes) != 1 || routes[0].Path != path) {
						t.Fatalf("seed %d: ready, and %s serves %+v", seed, n.name, routes)
					}
				}
			})
		}
		f.becomes("shop", v1.IngressServing, "")
		idle := f.Revision()
		if err := f.Run(3 * time.Hour); err != nil || f.Revision() != idle {
			t.Errorf("%d commits while idle: %v", f.Revision()-idle, err)
		}
		f.mustCommit(store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Ingress", Name: "shop"}, Guard: store.Any})
		f.watch(10*time.Second, func() {})
		settle(t, f.Cluster, time.Minute)
		for name, n := range f.check.nodes {
			if n.Status.Ingress != nil {
				t.Errorf("%s still reports %+v", name, n.Status.Ingress)
			}
		}
	}
}

func TestHungIngressDoesNotStallUpdates(t *testing.T) {
	f := newFront(t, 1)
	f.apply("Ingress", "shop", shop)
	f.becomes("shop", v1.IngressServing, "")
	f.nodes[1].proxy.hung = true
	f.web("hello:2", 3)
	settle(t, f.Cluster, 2*time.Minute)
	f.becomes("shop", v1.IngressNodeError, "node n002: the ingress process has not loaded its configuration")
	f.nodes[1].proxy.hung = false
	f.nodes[1].proxy.apply()
	f.becomes("shop", v1.IngressServing, "")
	settle(t, f.Cluster, time.Minute)
}

func TestRestartKeepsRoutes(t *testing.T) {
	for seed := range uint64(5) {
		f := newFront(t, seed)
		f.certificate("shop", 24*time.Hour, "shop.test")
		f.apply("Ingress", "shop", "{rules: [{host: shop.test, service: web}], tls: [{secret: shop}]}")
		f.becomes("shop", v1.IngressServing, "")
		for _, fault := range []func(){func() { f.RestartAgent(0, time.Second) }, func() { f.EmptyView(0) }, func() { f.managers.KillAll(5 * time.Second) }} {
			fault()
			f.watch(20*time.Second, func() {
				if c := f.nodes[0].proxy.Config; len(c.Routes) != 1 || len(c.Routes[0].Backends) == 0 || len(c.Certificates) != 1 {
					t.Fatalf("seed %d: it serves %+v", seed, c)
				}
			})
		}
	}
}

func TestIngressSaysWhyItIsNotReady(t *testing.T) {
	f := newFront(t, 1)
	for _, c := range []struct{ spec, reason, words string }{
		{"{rules: [{service: wbe}]}", v1.IngressServiceMissing, "service wbe does not exist"},
		{"{rules: [{service: web, port: 8080}]}", v1.IngressPortMissing, "has no TCP port 8080, only 80"},
		{"{rules: [{service: web}], nodes: {constraints: [node.labels.edge == true]}}", v1.IngressNoNodes, "node.labels.edge == true"},
		{"{rules: [{service: web}], tls: [{secret: none}]}", v1.IngressCertificateMissing, "secret none does not exist"},
		{"{rules: [{service: web}], nodes: {constraints: [node.name == n002]}}", v1.IngressServing, ""},
	} {
		f.apply("Ingress", "shop", c.spec)
		f.becomes("shop", c.reason, c.words)
	}
	f.Cut(1, 40*time.Second)
	f.becomes("shop", v1.IngressNodesDown, "")
	f.becomes("shop", v1.IngressServing, "")

	f.apply("Service", "idle", "{image: 'hello:1', ports: [{port: 80}], placement: {constraints: [node.name == none]}}")
	f.apply("Ingress", "idle", "{rules: [{path: /idle, service: idle}]}")
	f.becomes("idle", v1.IngressNoReadyTasks, "service idle has no ready task")

	late := f.parse(manifestOf("Ingress", "late", "{rules: [{service: idle}]}"))[0]
	late.SetDefaults()
	late.Meta().Generation = 1
	if _, err := f.store.Commit(t.Context(), store.CreateOp(late)); err != nil { // as at the same moment, which admission does not notice
		t.Fatal(err)
	}
	f.publish()
	f.becomes("late", v1.IngressConflict, "taken by ingress shop")
	if r := f.nodes[1].proxy.Config.Routes[0]; r.Ingress != "shop" {
		t.Errorf("the first route is %+v", r)
	}
}

func TestIngressAndPublishedPort(t *testing.T) {
	f := newFront(t, 1)
	publish := func(port int) {
		f.apply("Service", "old", fmt.Sprintf("{image: 'hello:1', ports: [{port: %d, publish: Cluster}]}", port))
	}
	publish(80)
	f.watch(5*time.Second, func() {})
	f.apply("Ingress", "shop", shop)
	f.becomes("shop", v1.IngressNodeError, "TCP port 80 is published by service old")
	if routes := f.nodes[0].proxy.Config.Routes; len(routes) > 0 {
		t.Errorf("the ingress competes for the port: %+v", routes)
	}
	publish(81)
	f.becomes("shop", v1.IngressServing, "")
	publish(80)
	f.RestartAgent(0, time.Second)
	f.becomes("shop", v1.IngressNodeError, "TCP port 80 is published by service old")
	if len(f.nodes[0].proxy.Config.Routes) == 0 {
		t.Error("the ingress has given way to a later service")
	}
}

func TestIngressLeavesAPortThatOnlyRedirects(t *testing.T) {
	f := newFront(t, 1)
	check := func(when string) {
		t.Helper()
		if c := f.nodes[0].proxy.Config; len(c.Certificates) == 0 || !c.LeavesHTTP {
			t.Errorf("%s, the ingress has %+v", when, c)
		}
	}
	f.apply("Service", "traefik", "{image: 'hello:1', ports: [{port: 80, publish: Cluster}]}")
	f.watch(5*time.Second, func() {})
	f.certificate("a", time.Hour, "shop.test")
	f.apply("Ingress", "shop", "{rules: [{host: shop.test, service: web}], tls: [{secret: a}]}")
	f.becomes("shop", v1.IngressServing, "")
	check("beside the service")
	f.RestartAgent(0, time.Second)
	f.becomes("shop", v1.IngressServing, "")
	check("after a restart")
	f.apply("Ingress", "plain", "{rules: [{host: plain.test, service: web}]}")
	f.becomes("plain", v1.IngressNodeError, "TCP port 80 is published by service traefik")
	check("with a rule that lacks the port")
}

func TestIngressCertificates(t *testing.T) {
	f := newFront(t, 1)
	use := func(secret string) {
		f.apply("Ingress", "shop", "{rules: [{host: shop.test, service: web}], tls: [{secret: "+secret+"}], nodes: {constraints: [node.name != n003]}}")
	}
	served := func() v1.Source {
		t.Helper()
		all := f.nodes[0].proxy.Config.Certificates
		if len(all) != 1 || !slices.Equal(all[0].Hosts, []string{"shop.test"}) || !strings.HasPrefix(all[0].Source.Sealed, f.nodes[0].sealKey) {
			t.Fatalf("n001 serves %+v", all)
		}
		return all[0].Source.Source
	}
	changes := func(change func(), wanted bool, reason, words string) {
		t.Helper()
		was := served()
		change()
		f.watch(10*time.Second, func() { served() })
		if f.becomes("shop", reason, words); (served() != was) != wanted {
			t.Fatalf("served %+v, and now %+v", was, served())
		}
	}
	f.certificate("a", time.Hour, "shop.test")
	use("a")
	f.becomes("shop", v1.IngressServing, "")
	changes(func() { f.certificate("a", time.Hour, "*.test") }, true, v1.IngressServing, "")
	changes(func() { f.certificate("a", time.Hour, "other.test") }, false, v1.IngressCertificateInvalid, "not valid for shop.test, but for other.test; the previous")
	changes(func() { f.apply("Secret", "a", "{stringData: {tls.crt: x, tls.key: x}}") }, false, v1.IngressCertificateInvalid, "not a PEM certificate and its key")
	changes(func() { f.certificate("a", -time.Second, "shop.test") }, false, v1.IngressCertificateExpired, "expired at")
	changes(func() { use("b") }, false, v1.IngressCertificateMissing, "the previous certificate is served")
	changes(func() { f.certificate("b", 2*time.Minute, "shop.test") }, true, v1.IngressServing, "")
	changes(func() { _ = f.Run(2 * time.Minute) }, false, v1.IngressCertificateExpired, "secret b expired")

	var has []string
	all, _, _ := f.store.List(t.Context())
	for _, o := range all {
		if d, ok := o.(*v1.Delivery); ok {
			has = append(has, d.Spec.Node+" "+d.Spec.Source.Name)
		}
	}
	if slices.Sort(has); !slices.Equal(has, []string{"n001 b", "n002 b"}) {
		t.Errorf("deliveries: %q", has)
	}
}

// A host with TLS in one Ingress is redirected in all, also while it has no certificate, unless the Ingress of the rule allows HTTP.
func TestIngressRedirects(t *testing.T) {
	f := newFront(t, 1)
	f.apply("Ingress", "a", "{rules: [{host: shop.test, service: web}, {host: '*.wild.test', service: web}], tls: [{secret: none}]}")
	f.apply("Ingress", "b", "{rules: [{host: shop.test, path: /b, service: web}, {host: x.wild.test, service: web}, {host: plain.test, service: web}]}")
	f.apply("Ingress", "c", "{rules: [{host: shop.test, path: /c, service: web}], allowHTTP: true}")
	f.becomes("c", v1.IngressServing, "")
	got := map[string]bool{}
	for _, r := range f.nodes[0].proxy.Config.Routes {
		got[r.Host+r.Path] = r.RedirectHTTP
	}
	want := map[string]bool{"shop.test/": true, "*.wild.test/": true, "shop.test/b": true, "x.wild.test/": true, "plain.test/": false, "shop.test/c": false}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("redirects: %v", got)
	}
}

func TestIngressInSet(t *testing.T) {
	f := newFront(t, 1)
	number := 0
	submit := func(port int, ingresses string) v1.SetStatus {
		t.Helper()
		number++
		api := manifestOf("Service", "api", fmt.Sprintf("{image: 'hello:1', ports: [{port: %d}]}", port))
		version := v1.SetVersion{Name: fmt.Sprint(number), Title: fmt.Sprint("release ", number), Prune: true}
		f.check.writer = nil
		request := sets.Request{Source: sets.Source{Set: "manifests", OnFailure: v1.SourceRollback}, Objects: f.parse(api + ingresses), Version: version}
		if _, err := f.sets(f.store).Submit(t.Context(), request); err != nil {
			t.Fatal(err)
		}
		f.publish()
		if err := f.Run(20 * time.Minute); err != nil {
			t.Fatal(err)
		}
		set, _ := f.sets(f.store).Get(t.Context(), "manifests")
		return set.Status
	}
	release := func(port int, ingresses string, healthy bool) {
		t.Helper()
		if st := submit(port, ingresses); (st.Applied.Name == fmt.Sprint(number)) != healthy || !st.Good.Same(st.Applied) {
			t.Fatalf("release %d: %+v", number, st)
		}
	}
	route := func(name string, port int) string {
		return manifestOf("Ingress", name, fmt.Sprintf("{rules: [{path: /api, service: api, port: %d}]}", port))
	}
	release(80, route("a", 80), true)
	release(80, route("a", 81), false)
	release(81, route("a", 80), false) // only the service changes
	release(80, route("a", 80)+route("b", 80), false)
	release(80, route("b", 80), true) // the route moves
	f.becomes("b", v1.IngressServing, "")
	release(80, route("c", 81), false) // and moves back
	f.becomes("b", v1.IngressServing, "")

	// A port that another program held before is no fault of a release.
	f.nodes[0].proxy.Error = "port 80 is in use by another program"
	f.RestartAgent(0, time.Second)
	f.becomes("b", v1.IngressNodeError, "port 80")
	if err := f.Run(time.Minute); err != nil {
		t.Fatal(err)
	}
	if st := submit(80, strings.Replace(route("b", 80), "/api", "/v2", 1)); st.Applied.Name != fmt.Sprint(number) {
		t.Fatalf("beside a held port: %+v", st)
	}
	f.nodes[0].proxy.Error = ""

	// What waits for something outside is not healthy, and yet the revision to return to.
	f.Reboot(0, 2*time.Hour)
	must(t, f.Run(time.Minute))
	onDeadNode := strings.Replace(route("d", 80), "{rules:", "{nodes: {constraints: [node.name == n001]}, rules:", 1)
	if st := submit(80, onDeadNode); st.Applied.Name != fmt.Sprint(number) || st.Conditions.Find(v1.ConditionHealthy).Status != meta.False {
		t.Fatalf("on a node that is down: %+v", st)
	}
	if st := submit(80, route("d", 81)); st.Applied.Name != fmt.Sprint(number-1) {
		t.Fatalf("release %d has failed: %+v", number, st)
	}
}

// One more Ingress costs the leader the same, however many there are.
func TestManyIngresses(t *testing.T) {
	f := front{New(Config{Seed: 1, Nodes: 3, Lag: 50 * time.Millisecond, StepTime: time.Second, SkipChecks: true}), t}
	f.web("hello:1", 3)
	var ops []store.Op
	for i := range 1000 {
		ing := meta.New[v1.Ingress](fmt.Sprint("site", i))
		ing.Spec.Rules = []v1.IngressRule{{Host: fmt.Sprint("site", i, ".test"), Service: "web"}}
		ops = append(ops, store.CreateOp(ing))
	}
	for some := range slices.Chunk(ops, store.MaxOps) {
		if err := f.User(some...); err != nil {
			t.Fatal(err)
		}
	}
	f.becomes("site999", v1.IngressServing, "")
	runs := 0
	f.managers.leader.engine.OnReconcile = func(control.Outcome) { runs++ }
	f.apply("Ingress", "shop", shop)
	if f.becomes("shop", v1.IngressServing, ""); runs == 0 || runs > 100 {
		t.Errorf("%d reconciles for one more Ingress", runs)
	}
}
