package relayserver

import (
	"context"
	"crypto/tls"
	"testing"

	"warren.io/warren/runtime/addons/sites/relay"
)

func TestGrantWithdrawsRevocation(t *testing.T) {
	r, err := openRegistry(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	err = r.update(func(r *records) error {
		for _, site := range []string{"north", "south"} {
			r.setAccess(site, "bob", relay.Revoking)
			r.Revocations = append(r.Revocations, revocation{Site: site, Revocation: relay.Revocation{User: "bob"}})
		}
		r.setAccess("north", "bob", relay.Granted)
		return nil
	})
	if left := r.get().Revocations; err != nil || len(left) != 1 || left[0].Site != "south" {
		t.Errorf("revocations = %v, %v; want only that for south", left, err)
	}
}

func TestRecoveredSiteGetsRevocationsAgain(t *testing.T) {
	f, shop := newFixture(t, 0), []string{"shop"}
	revoke := func(user string) {
		f.expect(f.admin.SetAccess(t.Context(), user, relay.Revoking, shop), "")
		f.expect(f.admin.ConfirmRevocation(t.Context(), "shop", user, "anna", "SHOP", 7), "")
		f.expect(f.admin.SetAccess(t.Context(), user, relay.NoAccess, shop), "")
	}
	asked := make(chan string, 10)
	connect := func(store string, answer error) (stop func()) {
		l := f.link("a")
		hello, cert := l.Identify()
		hello.Store = store
		l.Identify = func() (relay.Hello, tls.Certificate) { return hello, cert }
		l.Revoke = func(_ context.Context, r relay.Revocation) error {
			asked <- r.User
			return answer
		}
		return f.run(l, "a")
	}
	expectOnly := func(store string, users ...string) {
		t.Helper()
		defer connect(store, nil)()
		f.await("the last revocation", func() bool {
			all := f.registry.get().Revocations
			return all[len(all)-1].Store == store
		})
		for _, want := range users {
			if len(asked) == 0 || <-asked != want {
				t.Fatalf("store %s was not asked to remove exactly %q", store, users)
			}
		}
	}
	revoke("bob")
	expectOnly("original", "bob")
	f.restart()
	revoke("carl")
	expectOnly("original", "carl")
	expectOnly("recovered", "bob", "carl")

	connect("older", relay.Errorf(relay.Forbidden, "anna is no admin"))
	f.await("a warning about bob", func() bool { return f.shop().Access["bob"] == relay.Revoking })
	f.expect(f.admin.RemoveSite(t.Context(), "shop"), "")
	if left := f.registry.get().Revocations; len(left) > 0 {
		t.Errorf("a removed site has left %v", left)
	}
}

func TestGrantOverridesRefusedRevocation(t *testing.T) {
	f, shop := newFixture(t, 0), []string{"shop"}
	for _, user := range []string{"anna", "bob"} {
		f.expect(f.admin.SetAccess(t.Context(), user, relay.Revoking, shop), "")
		f.expect(f.admin.ConfirmRevocation(t.Context(), "shop", user, "carl", "SHOP", 7), "")
	}
	l := f.link("a")
	l.Revoke = func(context.Context, relay.Revocation) error { return relay.Errorf(relay.Forbidden, "no admin") }
	f.run(l, "a")
	f.await("the link", func() bool { return len(f.preferredStores(shop)) > 0 })
	f.expect(f.admin.SetAccess(t.Context(), "anna", relay.Granted, shop), "")
	hello, _ := l.Identify()
	if all := f.registry.get().Revocations; all[0].Store != hello.Store || all[1].Store != "" {
		t.Errorf("settled in the stores %q and %q, want only the first, in %q", all[0].Store, all[1].Store, hello.Store)
	}
}
