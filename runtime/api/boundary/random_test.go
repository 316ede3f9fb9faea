package boundary

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// starts are valid objects of shop, to which a request adds random fields.
const starts = `
Service shop-web {image: nginx, ports: [{port: 80}], mounts: [{path: /a, volume: shop-data}], env: [{name: A, secret: shop-key, key: a}],
  envFrom: [{config: shop-page}], dependsOn: [{service: shop-db}], sidecars: [{name: s, image: a, mounts: [{path: /b, secret: shop-key}]}]}
Service shop-db {image: postgres, nodePorts: [{targetPort: 5432, hostPort: 5432}], ports: [{port: 81, hostPort: 8081, publish: Cluster}]}
Job shop-job {image: nginx, mounts: [{path: /a, config: shop-page}]}
CronJob shop-cron {schedule: "@daily", jobTemplate: {image: nginx, mounts: [{path: /a, volume: shop-data}]}}
Ingress shop {rules: [{host: shop.example.org, service: shop-web, port: 80, basicAuth: {secret: shop-key}}], tls: [{secret: shop-key}]}
Secret shop-key {stringData: {a: b}}
Config shop-page {data: {a: b}}
Volume shop-data {backup: {every: 24h, node: n1, passphrase: {secret: shop-key, key: a}}}
VolumeOperation shop-op {volume: shop-data, type: Backup}
`

// theirs are the names that others have, or that are reserved to them.
var theirs = strings.Fields(`central central-login blog blog-password blog-settings blog-data blog-migrate blog-web blog-default
	blog-next blog-data-17 blog-web-1-1 shop-eu shop-eu-password shop-eu-web shop-floor shop-awaited default blog.example.org
	a.blog.example corp/private registry.example/a`)

var words = append(strings.Fields(`shop shop-web shop-db shop-data shop-key shop-new a /srv /etc nas:/blog *.example.org www n1
	Host Cluster Never NFS ALL NET_RAW SYS_ADMIN serial Global Restore`), theirs...)

// mutate sets one field somewhere below a value, and notes its name.
func mutate(r *rand.Rand, v reflect.Value, drawn map[string]bool) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		mutate(r, v.Elem(), drawn)
	case reflect.Slice:
		if v.Len() == 0 || r.IntN(8) == 0 {
			v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
		}
		mutate(r, v.Index(r.IntN(v.Len())), drawn)
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		mutate(r, key, drawn)
		mutate(r, value, drawn)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Struct:
		fields := slices.DeleteFunc(reflect.VisibleFields(v.Type()), func(f reflect.StructField) bool { return f.Anonymous || !f.IsExported() })
		if len(fields) > 0 {
			f := fields[r.IntN(len(fields))]
			drawn[v.Type().Name()+"."+f.Name] = true
			mutate(r, v.FieldByIndex(f.Index), drawn)
		}
	case reflect.String:
		v.SetString(words[r.IntN(len(words))])
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int32, reflect.Int64:
		v.SetInt([]int64{1, 2, 22, 8080, 9001, 64 << 20}[r.IntN(6)])
	default:
	}
}

func randomOp(r *rand.Rand, starts []meta.Object, drawn map[string]bool) store.Op {
	o := starts[max(r.IntN(len(starts)+6)-6, 0)].Clone() // the service has most fields
	if r.IntN(10) == 0 {
		o = v1.Kinds[r.IntN(len(v1.Kinds))].New()
		o.Meta().Name = []string{v1.ClusterName, "n1", "shop", "blog"}[r.IntN(4)]
	}
	for range 1 + r.IntN(2) {
		mutate(r, reflect.ValueOf(o.SpecOf()), drawn)
	}
	op, word := store.Op{Verb: store.Put, Object: o, Guard: store.Any}, words[r.IntN(len(words))]
	switch r.IntN(16) {
	case 0, 1:
		o.Meta().Name = word
	case 2:
		o.Meta().Name, op.Verb = word, store.Delete
	case 3:
		op.Verb, op.Final = store.Delete, o
	case 4:
		mutate(r, reflect.ValueOf(o.Meta()), drawn)
	case 5:
		o.Meta().Annotate(v1.AnnotationProject, word)
	case 6:
		o.Meta().Labels = map[string]string{v1.SetLabel: word}
	}
	op.Key = o.Key()
	return op
}

// TestRandomRequests judges the results by what the rest of Warren reads from an object, and not by the table.
func TestRandomRequests(t *testing.T) {
	drawn, accepted := map[string]bool{}, 0
	for seed := range uint64(10) {
		r, s := rand.New(rand.NewPCG(seed, 0)), newSite(t, "")
		before, first, err := s.raw.List(t.Context())
		must(t, err)
		changes, starts := s.shop.Watch(t.Context(), first), parse(t, starts)
		for range 600 {
			op := randomOp(r, starts, drawn)
			request := encode(t, op.Object)
			_, err := s.shop.Commit(t.Context(), op)
			if err != nil {
				checkTellsNothing(t, err.Error(), request)
				continue
			}
			accepted++
			b := <-changes
			must(t, b.Err)
			for _, c := range b.Changes {
				if slices.Contains(theirs, c.Key.Name) && c.Key.Kind != v1.VolumeOperationKind.Name && isForeign(before, c.Key) {
					t.Fatalf("seed %d: has written %s by %s", seed, c.Key, request)
				}
				if problem := effectOnOthers(c.Object); problem != "" {
					t.Fatalf("seed %d: %s: %s", seed, problem, encode(t, c.Object))
				}
			}
		}
		for _, o := range before {
			if now := s.get(o.Key().Kind, o.Key().Name); now.Meta().Revision != o.Meta().Revision {
				t.Errorf("seed %d: %s has changed", seed, o.Key())
			}
			if seen, err := s.shop.Get(t.Context(), o.Key()); err == nil && o.Key().Kind != "Cluster" && o.Key().Kind != "Node" {
				t.Errorf("sees %s", encode(t, seen))
			}
		}
		raw, _, err := s.shop.ListRaw(t.Context())
		must(t, err)
		for _, o := range raw {
			if strings.Contains(string(o.JSON), "classified") {
				t.Errorf("sees %s", o.JSON)
			}
		}
	}
	t.Logf("%d requests were accepted, and %d fields drawn", accepted, len(drawn))
	for _, f := range reflect.VisibleFields(reflect.TypeFor[v1.ServiceSpec]()) {
		if !f.Anonymous && !drawn["ServiceSpec."+f.Name] {
			t.Errorf("no request had the field %s", f.Name)
		}
	}
	if accepted < 500 {
		t.Errorf("only %d requests were accepted, which shows little", accepted)
	}
}

func isForeign(before []meta.Object, key meta.Key) bool {
	isReserved := !strings.HasPrefix(key.Name, "shop-") || strings.HasPrefix(key.Name, "shop-eu")
	return isReserved || slices.ContainsFunc(before, func(o meta.Object) bool { return o.Key() == key })
}

func encode(t *testing.T, o meta.Object) string {
	text, err := meta.Encode(o)
	if err != nil { // a random value may have no encoding
		return fmt.Sprintf("%+v", o)
	}
	return string(text)
}

func checkTellsNothing(t *testing.T, answer, request string) {
	for _, name := range []string{"classified", "central", "blog", "shop-eu"} {
		if strings.Contains(answer, name) && !strings.Contains(request, name) {
			t.Fatalf("the answer to %s names %s: %s", request, name, answer)
		}
	}
}

// effectOnOthers says how an object would reach beyond the project, or returns "".
func effectOnOthers(o meta.Object) string {
	if o == nil {
		return ""
	}
	if o.Meta().Annotations[v1.AnnotationProject] != "shop" {
		return "is not recorded for shop"
	}
	var used []string
	if referrer, ok := o.SpecOf().(meta.Referrer); ok {
		for _, key := range referrer.References() {
			if key.Name != "shop-floor" && key.Name != "shop-awaited" { // no object has these names
				used = append(used, key.Name)
			}
		}
	}
	switch o := o.(type) {
	case *v1.Service:
		used = append(used, o.Spec.Networks...)
		for _, d := range o.Spec.DependsOn {
			used = append(used, d.Service, d.Job)
		}
		isOpen := func(p v1.NodePort) bool {
			return slices.Contains([]int{22, 8080, 9001}, p.HostPort) && p.Protocol == v1.TCP
		}
		isGlobal := func(alias string) bool { return !strings.HasSuffix(alias, ".shop") }
		if o.Spec.Priority > 0 || slices.ContainsFunc(o.Spec.Published(), isOpen) {
			return "displaces others"
		}
		if len(o.Spec.Networks) == 0 && o.Spec.NetworkOf == "" || slices.ContainsFunc(o.Spec.Aliases, isGlobal) {
			return "is in the network or the names of all"
		}
	case *v1.Ingress:
		for _, r := range o.Spec.Rules {
			if used = append(used, r.Service); r.Host == "" || strings.ContainsAny(r.Host, "*") || strings.Contains(r.Host, "blog.example") {
				return "takes the requests of others"
			}
		}
	case *v1.Volume:
		if used = append(used, o.Spec.SlotOf, o.Spec.Adopt); o.Spec.Remote() || o.Spec.Backup.Directory != "" {
			return "reaches outside the cluster's storage"
		}
	case *v1.VolumeOperation:
		used = append(used, o.Spec.Volume, o.Spec.Data)
	}
	isTheirs := func(name string) bool {
		return slices.Contains(theirs, name) && name != "shop-floor" && name != "shop-awaited"
	}
	if t := v1.TemplateOf(o); t != nil {
		used = append(used, t.NamespaceOwner())
		if problem := effectOnMachine(t); problem != "" {
			return problem
		}
	}
	if i := slices.IndexFunc(used, isTheirs); i >= 0 {
		return "uses " + used[i]
	}
	return ""
}

func effectOnMachine(t *v1.TaskTemplate) string {
	isPrivate := func(image string) bool { return image == "central" || image == "corp/private" }
	switch {
	case (&v1.ClusterSpec{}).ForbiddenField(t) != "", t.HasDevices(), t.APISocket, t.RefusedHostPath(&v1.Node{}) != "":
		return "reaches the machine"
	case slices.Contains(t.Capabilities.Of([]string{"CAP_NET_RAW"}, []string{"CAP_NET_RAW"}), "CAP_NET_RAW"):
		return "can forge its address"
	case slices.ContainsFunc(t.AllImages(), isPrivate):
		return "runs a private image"
	}
	for m := range t.AllMounts() {
		if m.HostPath != "" {
			return "mounts a host path"
		}
	}
	return ""
}
