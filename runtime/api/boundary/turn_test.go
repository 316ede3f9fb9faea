package boundary

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// overtaken is the store of a manager whose commits arrive after something that another manager does.
type overtaken struct {
	store.Store
	meanwhile func()
}

func (o overtaken) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if len(ops) > 0 {
		writing.Unlock() // each manager has its own
		o.meanwhile()
		writing.Lock()
	}
	return o.Store.Commit(ctx, ops...)
}

// slowShop returns the view of the shop at such a manager.
func (s site) slowShop(meanwhile func()) View {
	inner := store.Admit(Recorder{overtaken{s.raw, meanwhile}}, v1.Kinds, time.Now)
	return View{Inner: inner, Tracker: &Tracker{Store: s.raw}, Projects: []string{"shop"}}
}

func once(do func()) func() {
	return func() {
		do()
		do = func() {}
	}
}

func TestAWriteIsJudgedByWhatOvertookIt(t *testing.T) {
	const project = "Project shop {limits: {memory: 64Mi}, grants: {secrets: [central-login]}}"
	const limit, half = "image: a, resources: {limits: {memory: 40Mi}}", "image: a, resources: {limits: {memory: 8Mi}}"
	const usesLogin = "Service shop-web {" + limit + ", mounts: [{secret: central-login, path: /a}]}"
	for name, c := range map[string]struct{ by, early, late, want string }{
		"host": {"blog", "Ingress blog-new {rules: [{host: a.example.org, path: /blog, service: blog-web, port: 80}]}",
			"Ingress shop {rules: [{host: a.example.org, service: shop-web, port: 80}]}", "a.example.org is taken"},
		"port": {"blog", "Service blog-api {image: a, ports: [{port: 80, hostPort: 8100, publish: Host}]}",
			"Service shop-web {" + limit + ", ports: [{port: 80, hostPort: 8100, publish: Host}]}", "8100 of the nodes is taken"},
		"ceiling":     {"shop", "Service shop-api {" + limit + "}", "Service shop-web {" + limit + "}", "would add up to 80Mi"},
		"lowered":     {"", "Project shop {limits: {memory: 32Mi}}", "Service shop-web {" + limit + "}", "its ceiling is 32Mi"},
		"grant":       {"", "Project shop {}", usesLogin, "spec.grants.secrets"},
		"alias":       {"", "Service other {image: a, aliases: [db.shop]}", "Service shop-db {" + limit + ", aliases: [db]}", "db.shop is taken"},
		"network":     {"", "Service other {image: a, networks: [shop-x]}", "Service shop-db {" + limit + ", networks: [shop-x]}", "not shared"},
		"name":        {"", "Service other {image: a, mounts: [{config: shop-x, path: /a}]}", "Config shop-x {data: {a: b}}", "is taken"},
		"reference":   {"", "blog:Config shop-x {data: {a: b}}", "Service shop-db {" + limit + ", mounts: [{config: shop-x, path: /a}]}", "has no config"},
		"no conflict": {"shop", "Service shop-api {" + half + "}", usesLogin, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, project)
			first := s.admin
			if c.by != "" {
				first = View{Inner: s.admin, Tracker: &Tracker{Store: s.admin}, Projects: []string{c.by}}
			}
			if err := s.put(s.slowShop(once(func() { must(t, s.put(first, c.early)) })), c.late); c.want == "" {
				must(t, err)
			} else {
				s.refuses(err, c.want)
			}
		})
	}
	s := newSite(t, project)
	s.refuses(s.put(s.slowShop(once(func() {
		_, err := s.admin.Commit(t.Context(), store.DeleteOp(s.get("Project", "shop")))
		must(t, err)
	})), usesLogin), "spec.grants.secrets")
}

func TestOnlyPeopleTakeTheTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "")
		const write = "Config shop-a {data: {a: b}}"
		err := s.put(s.slowShop(func() { must(t, s.put(s.admin, "Config other {data: {a: b}}")) }), write)
		if _, missing := s.raw.Get(t.Context(), meta.Key{Kind: "Config", Name: "shop-a"}); !errors.Is(err, store.ErrUnavailable) || missing == nil {
			t.Errorf("a write that is always overtaken: %v, and stored: %t", err, missing == nil)
		}
		must(t, s.put(s.slowShop(func() {
			_, err := s.raw.Commit(t.Context(), store.UpdateOp(s.get("Service", "blog-web"))) // as a controller
			must(t, err)
		}), write))
	})
}
