package boundary

import (
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// others are the objects of the projects blog and shop-eu, and of no project. No user of shop may see "classified".
const others = `
Cluster ` + v1.ClusterName + ` {taskNetwork: 10.0.0.0/16, allow: [Privileged, HostNetwork], apiAccess: [{service: classified, read: [Service]}],
  nodeSettings: [{set: {registryLogins: [registry.example=central-login]}}]}
Node n1 {role: manager}
Secret central-login {stringData: {username: a, password: classified}}
Service central {image: central, networks: [shop-floor], env: {A: classified}, nodePorts: [{targetPort: 1, hostPort: 9000, count: 3}]}
ImageCopy copy {name: "docker.io/library/central:latest", digest: "sha256:1234", imported: true}
Project blog {grants: {secrets: [classified]}}
blog:Secret blog-password {stringData: {password: classified}}
blog:Config blog-settings {data: {a: classified}}
blog:Volume blog-data {}
blog:Job blog-migrate {image: blog, env: {A: classified}, networks: [blog-default]}
blog:Service blog-web {image: corp/private, imageCredentials: blog-password, env: {A: classified}, networks: [blog-default],
  aliases: [www.shop], ports: [{port: 80, hostPort: 8080, publish: Host}], mounts: [{path: /a, config: shop-awaited, optional: true}]}
blog:Ingress blog {rules: [{host: blog.example.org, service: blog-web, port: 80}, {host: "*.blog.example", service: blog-web, port: 80}]}
shop-eu:Secret shop-eu-password {stringData: {password: classified}}
Task blog-web-1-1 {service: blog-web, image: blog, env: {A: classified}}
`

// parse reads objects in the form [PROJECT:]KIND NAME SPEC [METADATA]. An indented line continues the one before.
func parse(t *testing.T, text string) (all []meta.Object) {
	t.Helper()
	for line := range strings.SplitSeq(strings.ReplaceAll(strings.TrimSpace(text), "\n  ", " "), "\n") {
		words := strings.SplitN(line, " ", 3)
		project, kind, isRecorded := strings.Cut(words[0], ":")
		if !isRecorded {
			project, kind = "", project
		}
		spec, metadata, _ := strings.Cut(words[2], " & ")
		data, err := yaml.YAMLToJSON([]byte("{apiVersion: warren.io/v1, kind: " + kind + ", metadata: {name: " + words[1] + ", " +
			metadata + "}, spec: " + spec + "}"))
		must(t, err)
		o, err := v1.Kinds.Decode(data)
		must(t, err)
		if isRecorded {
			o.Meta().Annotate(v1.AnnotationProject, project)
		}
		all = append(all, o)
	}
	return all
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a cluster with the objects of others, as an admin and as an operator of shop.
type site struct {
	*testing.T
	raw, admin store.Store
	shop       View
}

func newSite(t *testing.T, more string) site {
	objects := parse(t, others+more)
	for _, o := range objects {
		o.SetDefaults()
	}
	raw := memstore.New(objects...)
	admin := store.Redact(store.Admit(Recorder{Bounds{Store: raw}}, v1.Kinds, time.Now), v1.Kinds)
	return site{t, raw, admin, View{Inner: admin, Tracker: &Tracker{Store: admin}, Projects: []string{"shop"}}}
}

func (s site) put(to store.Store, text string) error {
	var ops []store.Op
	for _, o := range parse(s.T, text) {
		ops = append(ops, store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any})
	}
	_, err := to.Commit(s.Context(), ops...)
	return err
}

func (s site) get(kind, name string) meta.Object {
	s.Helper()
	o, err := s.raw.Get(s.Context(), meta.Key{Kind: kind, Name: name})
	must(s.T, err)
	return o
}

func (s site) scope() projects.Scope {
	scope, err := s.shop.Tracker.Scope(s.Context(), s.shop.Projects)
	must(s.T, err)
	return scope
}

func (s site) refuses(err error, want string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		s.Errorf("got %v, want a refusal with %q", err, want)
	}
}
