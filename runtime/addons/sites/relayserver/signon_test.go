package relayserver

import (
	"testing"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
)

func TestLogout(t *testing.T) {
	f, ctx := newFixture(t, 0), t.Context()
	f.expect(f.admin.Logout(ctx), relay.Forbidden)
	bob := must(f.login(must(f.admin.InviteLimited(ctx, "bob"))))
	f.expect(f.admin.SetAccess(ctx, "bob", relay.Granted, []string{"shop"}), "")
	f.run(f.link("a"), "a")
	f.awaitLinks("a")
	conn := f.dial(bob, "", "a")
	next := must(f.admin.InviteLimited(ctx, "bob"))

	if who := must(bob.Whoami(ctx)); who != (relay.Identity{Name: "bob"}) {
		t.Errorf("Bob is %+v", who)
	}
	f.expect(bob.Logout(ctx), "")
	f.expectCut(conn)
	f.restart()
	f.expect(errorOf(bob.Sites(ctx)), relay.Unauthenticated)
	if access := f.shop().Access["bob"]; access != relay.Revoking {
		t.Errorf("Bob's access is %q, want a reminder that the site may still know him", access)
	}
	if sites := must(must(f.login(next)).Sites(ctx)); len(sites) > 0 {
		t.Errorf("Bob's next key sees %+v without a grant", sites)
	}
}

func TestSignedAuthorities(t *testing.T) {
	f, ctx := newFixture(t, 0), t.Context()
	bob := must(f.login(must(f.admin.InviteLimited(ctx, "bob"))))
	signed := func() string {
		f.expect(f.admin.SetAccess(ctx, "bob", relay.Granted, []string{"shop"}), "")
		return must(bob.Site(ctx, "shop")).SignedAuthority.Authority
	}
	shop := map[string]relay.SignedAuthority{"shop": {Authority: "a"}}
	f.expect(bob.SetAuthorities(ctx, shop), relay.Forbidden)
	f.expect(f.admin.SetAuthorities(ctx, shop), "")
	f.expect(f.admin.SetAuthorities(ctx, nil), "")
	f.restart()
	if got := signed(); got != "a" {
		t.Errorf("authority = %q", got)
	}
	f.expect(f.admin.RemoveSite(ctx, "shop"), "")
	f.expect(f.admin.SetAuthorities(ctx, shop), "")
	must(f.admin.AddSite(ctx, "shop", false))
	if got := signed(); got != "" {
		t.Errorf("a new site has the authority %q of a removed one", got)
	}
}

func TestBrowsersReplaceOnlyTheOldestOfOnePerson(t *testing.T) {
	start := time.Now()
	r := records{Sessions: map[string]session{"sso:ida": {Issued: start}, "sso:sam/0": {Issued: start}}}
	for i := range maxBrowsers + 1 {
		r.Sessions[r.browserSlot("sso:ida")] = session{Issued: start.Add(time.Duration(i+1) * time.Second)}
	}
	if len(r.Sessions) != maxBrowsers+2 || !r.Sessions["sso:ida/0"].Issued.After(r.Sessions["sso:ida/1"].Issued) {
		t.Errorf("sessions = %+v", r.Sessions)
	}
}
