package access

import (
	"errors"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOperatorsCannotReachThePage(t *testing.T) {
	ingress := func(name string, rule v1.IngressRule, secret string) *v1.Ingress {
		ing := meta.New[v1.Ingress](name)
		ing.Spec = v1.IngressSpec{Rules: []v1.IngressRule{rule}, TLS: []v1.IngressTLS{{Secret: secret}}}
		return ing
	}
	service := func(name string, ports ...v1.NodePort) *v1.Service {
		s := meta.New[v1.Service](name)
		s.Spec.NodePorts = ports
		return s
	}
	trial := func(was, is meta.Object) *v1.Trial {
		trial := meta.New[v1.Trial]("web")
		if err := trial.Spec.SetChanges([]v1.TrialChange{{Was: was, Is: is}}); err != nil {
			t.Fatal(err)
		}
		return trial
	}
	put := func(o meta.Object) store.Op {
		return store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
	}
	toPage, toShop := v1.IngressRule{Host: "ui.test", UI: &v1.IngressUI{}}, v1.IngressRule{Host: "shop.test", Service: "web"}
	page, manager := ingress("ui", toPage, "key"), meta.New[v1.Node]("m1")
	manager.Status.Role, manager.Status.Ingress = v1.RoleManager, &v1.NodeIngress{Ports: []int{80, 443}}
	https, mounts, listed := v1.NodePort{TargetPort: 8443, HostPort: 443}, service("web"), service("web")
	mounts.Spec.Mounts = []v1.Mount{{Path: "/s", Secret: "key"}}
	listed.Spec.Ports = []v1.ServicePort{{Port: 80, Publish: v1.PublishHost}}
	for name, c := range map[string]struct {
		op   store.Op
		want error
	}{
		"another page":        {put(ingress("mine", toPage, "mine")), store.ErrForbidden},
		"replace the page":    {put(ingress("ui", toShop, "mine")), store.ErrForbidden},
		"delete the page":     {store.Op{Verb: store.Delete, Key: page.Key(), Guard: store.Any}, store.ErrForbidden},
		"replace its key":     {put(meta.New[v1.Secret]("key")), store.ErrForbidden},
		"mount its key":       {put(mounts), store.ErrForbidden},
		"send its key around": {put(ingress("shop", toShop, "key")), store.ErrForbidden},
		"take its port":       {put(service("web", https)), store.ErrForbidden},
		"take a range":        {put(service("web", v1.NodePort{TargetPort: 440, HostPort: 440, Count: 9})), store.ErrForbidden},
		"take port 80":        {put(listed), store.ErrForbidden},
		"by a rollback":       {put(trial(service("web", https), service("web"))), store.ErrForbidden},
		"keep a port":         {put(service("old", https)), nil},
		"UDP":                 {put(service("web", v1.NodePort{TargetPort: 443, HostPort: 443, Protocol: v1.UDP})), nil},
		"another Ingress":     {put(ingress("shop", toShop, "mine")), nil},
		"another Secret":      {put(meta.New[v1.Secret]("mine")), nil},
	} {
		cluster := memstore.New()
		if _, err := cluster.Commit(t.Context(), put(page), put(manager), put(service("old", https))); err != nil {
			t.Fatal(err)
		}
		operator := person{cluster, Caller{Name: "anna", Role: v1.RoleOperator}, func(Caller, error) {}}
		if _, err := operator.Commit(t.Context(), c.op); !errors.Is(err, c.want) {
			t.Errorf("%s: error = %v, want %v", name, err, c.want)
		}
	}
}

func TestOperatorsCannotReachAClosedHost(t *testing.T) {
	for closed, want := range map[string]error{"": nil, "sites.test": store.ErrForbidden} {
		cluster, web := meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Service]("web")
		cluster.Metadata.Annotate(routing.AnnotationClosedHosts, closed)
		web.Spec.NodePorts = []v1.NodePort{{TargetPort: 8443, HostPort: 443}}
		operator := person{memstore.New(cluster), Caller{Name: "anna", Role: v1.RoleOperator}, func(Caller, error) {}}
		if _, err := operator.Commit(t.Context(), store.CreateOp(web)); !errors.Is(err, want) {
			t.Errorf("with %q closed: error = %v, want %v", closed, err, want)
		}
	}
}
