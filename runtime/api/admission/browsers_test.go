package admission

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func put(o meta.Object) store.Op {
	return store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
}

func ingress(name string, rule v1.IngressRule) store.Op {
	i := meta.New[v1.Ingress](name)
	i.Spec.Rules = []v1.IngressRule{rule}
	return put(i)
}

func page(name, host string) store.Op {
	return ingress(name, v1.IngressRule{Host: host, UI: &v1.IngressUI{}})
}

func remove(name string) store.Op {
	return store.Op{Verb: store.Delete, Key: meta.Key{Kind: v1.IngressKind.Name, Name: name}, Guard: store.Any}
}

// user has a key of its own, with a session as in a single sign-on, and a browser.
func user(name string) store.Op {
	u, end := meta.New[v1.User](name), time.Now().Add(time.Hour)
	u.Status.Identity = "own"
	u.Status.SetSessions([]v1.UserSession{{Key: "own", Expires: end}, {Key: "browser", Expires: end}})
	return put(u)
}

func commit(t *testing.T, s Browsers, ops ...store.Op) {
	t.Helper()
	if _, err := s.Commit(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
}

// published has the page at the host a, the Ingress shop, and anna.
func published(t *testing.T) Browsers {
	s := Browsers{memstore.New()}
	commit(t, s, put(meta.New[v1.Cluster](v1.ClusterName)), page("ui", "a"), ingress("shop", v1.IngressRule{Host: "shop"}), user("anna"))
	return s
}

func countBrowsers(t *testing.T, s Browsers) (n int) {
	t.Helper()
	users, _, err := store.ListOf[*v1.User](t.Context(), s, v1.UserKind.Name)
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range users {
		if u.Status.SessionEnd("own").IsZero() {
			t.Errorf("the own key of %s has lost its session", u.Metadata.Name)
		}
		if pki.HasKey(u, "browser", time.Now()) {
			n++
		}
	}
	return n
}

func TestKeysEndWithTheirOrigin(t *testing.T) {
	limited := v1.IngressRule{Host: "a", UI: &v1.IngressUI{}, Allow: &v1.IngressAllow{Addresses: []string{"192.0.2.0/24"}}}
	for name, c := range map[string]struct {
		ops  []store.Op
		left int
	}{
		"deleted":                 {[]store.Op{remove("ui")}, 0},
		"another host":            {[]store.Op{page("ui", "b")}, 0},
		"a service instead":       {[]store.Op{ingress("ui", v1.IngressRule{Host: "a"})}, 0},
		"the sites instead":       {[]store.Op{ingress("ui", v1.IngressRule{Host: "a", UI: &v1.IngressUI{Relay: "r"}})}, 0},
		"pruned beside the user":  {[]store.Op{user("anna"), remove("ui")}, 0},
		"fewer clients":           {[]store.Op{ingress("ui", limited)}, 1},
		"renamed":                 {[]store.Op{remove("ui"), page("new", "a")}, 1},
		"another Ingress deleted": {[]store.Op{remove("shop")}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := published(t)
			rev, err := s.Commit(t.Context(), c.ops...)
			if _, last, _ := s.List(t.Context()); err != nil || last != rev {
				t.Errorf("it is not one commit: revision %d of %d, %v", rev, last, err)
			}
			commit(t, s, page("ui", "a")) // which brings no key back
			if got := countBrowsers(t, s); got != c.left {
				t.Errorf("%d browsers are logged in, want %d", got, c.left)
			}
		})
	}
}

func TestDryRunEndsNoKey(t *testing.T) {
	s := published(t)
	never := store.Op{Verb: store.Check, Key: remove("shop").Key, Guard: math.MaxInt64}
	if _, err := s.Commit(t.Context(), never, remove("ui")); !errors.Is(err, store.ErrConflict) || countBrowsers(t, s) != 1 {
		t.Errorf("error = %v, and %d browsers are logged in", err, countBrowsers(t, s))
	}
}

func TestMoreBrowsersThanACommitHolds(t *testing.T) {
	s := published(t)
	for i := range store.MaxUserOps + 1 {
		commit(t, s, user(fmt.Sprint("user-", i)))
	}
	commit(t, s, remove("ui"))
	if got := countBrowsers(t, s); got != 0 {
		t.Errorf("%d browsers are logged in", got)
	}
}

func TestNoLoginAtAFormerHost(t *testing.T) {
	s := published(t)
	commit(t, s, page("ui", "b"))
	for host, want := range map[string]error{"a": store.ErrForbidden, "shop": store.ErrForbidden, "b": nil} {
		if _, err := s.Commit(BrowsersAtHost(t.Context(), host), user("anna")); !errors.Is(err, want) {
			t.Errorf("at %s: error = %v, want %v", host, err, want)
		}
	}
}

func TestUnusedLinksEndWithThePage(t *testing.T) {
	s := published(t)
	create := func(host, name string, used int) error {
		ctx, token := t.Context(), meta.New[v1.Token](name)
		token.Spec, token.Status.Used = v1.TokenSpec{Role: v1.RoleViewer, User: "anna", Uses: 1}, used
		if host != "" {
			ctx = BrowsersAtHost(ctx, host)
		}
		_, err := s.Commit(ctx, store.CreateOp(token))
		return err
	}
	if err := errors.Join(create("a", "link", 0), create("a", "used", 1), create("", "plain", 0)); err != nil {
		t.Fatal(err)
	}
	rev, err := s.Commit(t.Context(), remove("ui"))
	if _, last, _ := s.List(t.Context()); err != nil || last != rev {
		t.Errorf("it is not one commit: revision %d of %d, %v", rev, last, err)
	}
	for name, want := range map[string]error{"link": store.ErrNotFound, "used": nil, "plain": nil} {
		if _, err := s.Get(t.Context(), meta.Key{Kind: v1.TokenKind.Name, Name: name}); !errors.Is(err, want) {
			t.Errorf("token %s: error = %v, want %v", name, err, want)
		}
	}
	if err := create("a", "late", 0); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("a link to the deleted page: error = %v", err)
	}
}
