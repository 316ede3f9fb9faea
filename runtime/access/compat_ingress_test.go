package access

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestRuleAboveAnotherIngressIsMarked(t *testing.T) {
	mem, w := asWorker()
	f := follow(t, w)
	open, admin := meta.New[v1.Ingress]("open"), meta.New[v1.Ingress]("admin")
	open.Spec.Rules = []v1.IngressRule{{Path: "/", Service: "web"}}
	admin.Spec.Rules = []v1.IngressRule{{Path: "/admin", Service: "web", Allow: &v1.IngressAllow{}}}
	expect := func(want string, ops ...store.Op) {
		t.Helper()
		mustCommit(t, mem, ops...)
		f.catchUp(mem)
		if got := f.objects[open.Key()].(*v1.Ingress).Spec.Rules[0].Service; got != want {
			t.Errorf("service = %s, want %s", got, want)
		}
	}
	mustCommit(t, mem, store.CreateOp(admin))
	expect("above:web", store.CreateOp(open))
	expect("web", remove("Ingress", "admin"))
	expect("above:web", store.CreateOp(admin))
}
