package kubernetes_test

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

type cluster struct {
	*testing.T
	store.Store
	raw store.Store
}

type clearText struct{}

func (clearText) Seal(plain, _ []byte) (string, error)         { return "x" + string(plain), nil }
func (clearText) Open(sealed string, _ []byte) ([]byte, error) { return []byte(sealed[1:]), nil }

func newCluster(t *testing.T) cluster {
	raw := memstore.New()
	return cluster{t, store.Redact(store.Admit(store.Encrypt(raw, clearText{}), v1.Kinds, time.Now), v1.Kinds), raw}
}

// apply returns the names of what was applied, or why nothing was.
func (c cluster) apply(text string) string {
	c.Helper()
	objects, _, err := convert(text)
	if err != nil {
		c.Fatal(err)
	}
	if objects, _, err = kubernetes.KeepNames(c.Context(), c.Store, objects); err != nil {
		return err.Error()
	}
	return c.write(objects)
}

func (c cluster) write(objects []meta.Object) string {
	c.Helper()
	if _, err := manifest.Apply(c.Context(), c.Store, objects, manifest.Options{}); err != nil {
		c.Fatal(err)
	}
	var names []string
	for _, o := range objects {
		names = append(names, o.Key().Name)
		if s, ok := o.(*v1.Service); ok {
			for _, key := range s.Spec.References() {
				names[len(names)-1] += "+" + key.Name
			}
		}
	}
	return strings.Join(names, " ")
}

// applyEarlier applies manifests without their namespace, and without a mark.
func (c cluster) applyEarlier(text string) {
	c.Helper()
	objects, _, err := convert(strings.ReplaceAll(text, "namespace: prod", "namespace: default"))
	if err != nil {
		c.Fatal(err)
	}
	for _, o := range objects {
		o.Meta().Annotations = nil
	}
	c.write(objects)
}

func (c cluster) mark(kind, name, namespace string) {
	c.Helper()
	o, err := c.Get(c.Context(), meta.Key{Kind: kind, Name: name})
	if err == nil {
		o = o.Clone()
		o.Meta().Annotate(v1.AnnotationKubernetes, namespace)
		_, err = c.Commit(c.Context(), store.UpdateOp(o))
	}
	if err != nil {
		c.Fatal(err)
	}
}

func (c cluster) expect(text, want string) {
	c.Helper()
	if got := c.apply(text); got != want && (!strings.Contains(got, "warrenctl") || !strings.Contains(got, want)) {
		c.Errorf("got %s\nwant %s", got, want)
	}
}

func claim(namespace string) string { return object("PersistentVolumeClaim", namespace, "data", "") }

func database(namespace, secret, more string) string {
	return claim(namespace) + object("Secret", namespace, "login", "stringData: {P: "+secret+"}") + workload("Deployment", namespace, "db", "",
		"volumes: [{name: v, persistentVolumeClaim: {claimName: data}}],",
		more+"volumeMounts: [{name: v, mountPath: /v}], env: ["+password+"],")
}

const (
	plain   = "data login db+login+data"
	staging = "staging-data staging-login staging-db+staging-login+staging-data"
)

func TestNamespacesStayApart(t *testing.T) {
	c := newCluster(t)
	c.expect(database("default", "a", ""), plain)
	c.expect(database("staging", "a", ""), staging)
	c.expect(database("staging", "b", "args: [x],"), staging)
	c.expect(workload("Deployment", "default", "staging-db", "", "", ""),
		"would replace service/staging-db, which is in the namespace staging")
}

func TestEarlierObjectsKeepTheirNames(t *testing.T) {
	c := newCluster(t)
	c.applyEarlier(database("prod", "a", ""))
	c.expect(database("staging", "b", ""), "service/db may be staging/Deployment/db")
	c.expect(claim("prod"), "volume/data may be prod/PersistentVolumeClaim/data")
	c.expect(database("prod", "a", ""), "annotate --overwrite service/db kubernetes.warren.io/origin=prod")
	c.mark("Service", "db", "prod")
	c.expect(database("prod", "a", ""), plain)
	c.expect(database("prod", "c", "args: [x],"), plain)
	c.expect(claim("prod"), "data")
	c.expect(workload("Deployment", "prod", "web", "", "", "env: ["+password+"],"), "prod-web+login")
	c.expect(database("staging", "c", "args: [x],"), staging)
	c.expect(database("default", "a", ""), "would replace volume/data, which is in the namespace prod")
}

func TestUserSaysWhoseObjectsAre(t *testing.T) {
	for namespace, want := range map[string]string{"staging": plain, "default": staging} {
		c := newCluster(t)
		c.applyEarlier(database("prod", "a", ""))
		c.expect(database("staging", "a", "args: [x],"), "annotate --overwrite service/db kubernetes.warren.io/origin="+namespace)
		c.mark("Service", "db", namespace)
		c.expect(database("staging", "a", "args: [x],"), want)
	}
}

func TestKeptDataIsNotLeftBehind(t *testing.T) {
	c := newCluster(t)
	n := meta.New[v1.Node]("n1")
	n.Status.Kept = []v1.KeptData{{ID: "data-17"}}
	if _, err := c.raw.Commit(t.Context(), store.CreateOp(n)); err != nil {
		t.Fatal(err)
	}
	c.expect(claim("prod"), "node n1 keeps the data of a deleted volume data")
	c.write([]meta.Object{meta.New[v1.Volume]("data")})
	c.mark("Volume", "data", "prod")
	c.expect(claim("prod"), "data")
}

// A workload is named after its Service, but does not run twice when it gets one.
func TestWorkloadKeepsItsName(t *testing.T) {
	c := newCluster(t)
	c.applyEarlier(web("", ""))
	c.expect(web("", "")+frontend("www", "ports: [{port: 80}]"), "web")
	c.expect(web("", "")+frontend("shop", "ports: [{port: 80}]"), "web")
	o, err := c.Get(t.Context(), meta.Key{Kind: "Service", Name: "web"})
	if err != nil || strings.Join(o.(*v1.Service).Spec.Aliases, " ") != "shop" {
		t.Fatalf("%v, %v", o, err)
	}
	duplicate := manifest.UserPart(o)
	duplicate.Meta().Name = "copy"
	if kept, _, err := kubernetes.KeepNames(t.Context(), c.Store, []meta.Object{duplicate}); err != nil || kept[0].Key().Name != "copy" {
		t.Errorf("a copy under another name becomes %v, %v", kept, err)
	}
}

// Whichever comes first in the files, staging does not get the data of prod.
func TestSeveralNamespacesInTheFiles(t *testing.T) {
	c := newCluster(t)
	c.applyEarlier(database("prod", "a", ""))
	c.expect(database("staging", "a", "")+database("prod", "a", ""), "service/db may be prod/Deployment/db")
	c.mark("Service", "db", "prod")
	c.expect(database("staging", "b", "")+database("prod", "a", ""),
		"staging-data staging-login data login staging-db+staging-login+staging-data db+login+data")
}

func TestNamesThatBeginWithTheirNamespace(t *testing.T) {
	c := newCluster(t)
	c.expect(database("shop", "a", ""), "shop-data shop-login shop-db+shop-login+shop-data")
	c.expect(workload("Deployment", "shop", "shop-db", "", "", ""), "shop-shop-db")
	c.expect(object("PersistentVolumeClaim", "shop", "shop-data", ""), "shop-shop-data")
}

func TestDataOfOthersIsNotTaken(t *testing.T) {
	c := newCluster(t)
	used, kept, user := meta.New[v1.Volume]("shop-data"), meta.New[v1.Volume]("mail-data"), meta.New[v1.Service]("shop-sql")
	user.Spec.Image, user.Spec.Mounts = "hello:1", []v1.Mount{{Volume: "shop-data", Path: "/v"}}
	c.write([]meta.Object{used, user, meta.New[v1.Volume]("own-data")})
	if _, err := manifest.Apply(t.Context(), c.Store, []meta.Object{kept}, manifest.Options{Set: "mail"}); err != nil {
		t.Fatal(err)
	}
	c.expect(claim("shop"), "would replace volume/shop-data, which is not from a Kubernetes manifest")
	c.expect(claim("mail"), "would replace volume/mail-data, which is not from a Kubernetes manifest")
	c.expect(claim("own"), "own-data")

	c.expect(claim("a-b"), "a-b-data")
	c.expect(workload("Deployment", "a", "db", "", "volumes: [{name: v, persistentVolumeClaim: {claimName: b-data}}],",
		"volumeMounts: [{name: v, mountPath: /v}],"), "would use volume/a-b-data, which is in the namespace a-b")
}

func TestServiceSelectsAnotherWorkload(t *testing.T) {
	c := newCluster(t)
	blue, green := workload("Deployment", "default", "blue", "", "", ""), workload("Deployment", "default", "green", "", "", "")
	to := func(color string) string {
		return object("Service", "default", "www", "spec: {selector: {app: "+color+"}, ports: [{port: 80}]}")
	}
	c.expect(blue+green+to("blue"), "www green")
	c.expect(green+to("green"), "to switch: warrenctl delete service/www")
	if _, err := c.Commit(t.Context(), store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Service", Name: "www"}, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
	c.expect(blue+green+to("green"), "blue green")
}
