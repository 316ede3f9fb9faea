package relayserver

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
)

func TestEnrollment(t *testing.T) {
	f := newFixture(t, 0)
	own, foreign := f.ca.Issue("a", v1.RoleManager), relaytest.NewAuthority().Issue("a", v1.RoleManager, f.ca.Cert.Raw)
	f.expect(errorOf(f.admin.Dial(t.Context(), "shop", "")), relay.Pending)
	noSecret, otherName, otherRelay := f.token, f.token, f.token
	noSecret.Secret = ""
	otherName.Name = must(f.admin.AddSite(t.Context(), "depot", false)).Name
	otherRelay.Fingerprint = relay.NewSecret()
	f.expect(f.attempt(noSecret, own), relay.Unauthenticated)
	f.expect(f.attempt(otherName, own), relay.Unauthenticated)
	f.expect(f.attempt(otherRelay, own), relay.Unreachable)

	f.expect(f.attempt(f.token, own), "")
	f.expect(f.attempt(noSecret, f.ca.Issue("later", v1.RoleManager)), "")
	f.expect(f.attempt(f.token, foreign), relay.Unauthenticated)
	f.expect(f.attempt(f.token, f.ca.Issue("w", v1.RoleWorker)), relay.Unauthenticated)
	f.expect(f.attempt(f.token, f.ca.Issue("anna", v1.RoleAdmin)), relay.Unauthenticated)

	f.expect(errorOf(f.admin.AddSite(t.Context(), "shop", false)), relay.Exists)
	f.expect(errorOf(f.admin.AddSite(t.Context(), "Shop 1/2", false)), relay.Invalid)
	next := must(f.admin.AddSite(t.Context(), "shop", true))
	if strings.Contains(string(must(os.ReadFile(f.file(registryFile)))), next.Secret) {
		t.Error("the relay has stored the secret")
	}
	f.expect(f.attempt(f.token, own), "")
	f.expect(f.attempt(next, foreign), "")
	f.expect(f.attempt(next, own), relay.Unauthenticated)
}

func TestTokensExpire(t *testing.T) {
	if secret, token := newToken(relay.User{}, -time.Second); token.accepts(secret) {
		t.Error("an expired token was accepted")
	}
}

func TestRevocation(t *testing.T) {
	f := newFixture(t, 0)
	f.run(f.link("a"), "a")
	f.awaitLinks("a")
	conn := f.dial(f.admin, "", "a")
	f.expect(f.admin.RemoveSite(t.Context(), "shop"), "")
	f.expectCut(conn)
	f.restart()
	f.expect(errorOf(f.admin.Dial(t.Context(), "shop", "")), relay.NotFound)
	again := must(f.admin.AddSite(t.Context(), "shop", false))
	if site := f.shop(); site.State != relay.SitePending || !site.LastContact.IsZero() {
		t.Errorf("the new site = %+v", site)
	}
	f.expect(f.attempt(f.token, f.ca.Issue("a", v1.RoleManager)), relay.Unauthenticated)
	f.expect(f.attempt(again, f.ca.Issue("a", v1.RoleManager)), "")
}

func TestRotations(t *testing.T) {
	f := newFixture(t, 0)
	f.run(f.link("removed"), "r")
	f.awaitLinks("removed")
	second, third := relaytest.NewAuthority(), relaytest.NewAuthority()
	f.expect(f.attempt(f.token, second.Issue("a", v1.RoleManager, f.ca.Cert.Raw, f.ca.Endorse(second))), "")
	conn := f.dial(f.admin, "removed", "r")

	f.expect(f.attempt(f.token, third.Issue("a", v1.RoleManager, second.Endorse(third))), relay.Unauthenticated)
	f.expect(f.attempt(f.token, third.Issue("a", v1.RoleManager, second.Endorse(third), f.ca.Endorse(second))), "")
	f.expectCut(conn)
	f.expect(f.attempt(f.token, f.ca.Issue("removed", v1.RoleManager)), relay.Unauthenticated)
	f.expect(f.attempt(f.token, third.Issue("b", v1.RoleManager)), "")
}

func TestRotationsOfARecoveredCluster(t *testing.T) {
	f := newFixture(t, 0)
	original := f.ca.Issue("a", v1.RoleManager)
	f.expect(f.attempt(f.token, original), "")
	f.restart()
	second, third := relaytest.NewAuthority(), relaytest.NewAuthority()
	f.expect(f.attemptFrom("2", f.token, second.Issue("a", v1.RoleManager, f.ca.Endorse(second))), "")
	f.expect(f.attempt(f.token, original), "")
	recovered := third.Issue("a", v1.RoleManager, second.Endorse(third)) // it has dropped the first endorsement
	f.expect(f.attemptFrom("2", f.token, recovered), "")
	f.expect(f.attempt(f.token, original), "")

	f.expect(f.attemptFrom("2", must(f.admin.AddSite(t.Context(), "shop", true)), recovered), "")
	f.expect(f.attempt(f.token, original), relay.Unauthenticated)
}

func TestTokensEndWithTheirIssuer(t *testing.T) {
	for name, revoke := range map[string]func(f *fixture, bob *relay.Client) error{
		"removed": func(f *fixture, _ *relay.Client) error { return f.admin.RemoveUser(f.t.Context(), "bob") },
		"new key": func(f *fixture, _ *relay.Client) error {
			return errorOf(f.login(must(f.admin.Invite(f.t.Context(), "bob", true))))
		},
		"demoted": func(f *fixture, bob *relay.Client) error {
			token := must(f.admin.Invite(f.t.Context(), "bob", false))
			return errorOf(bob.Login(f.t.Context(), relay.LoginRequest{Secret: token.Secret}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, 0)
			ctx := t.Context()
			own, other := f.ca.Issue("a", v1.RoleManager), relaytest.NewAuthority().Issue("a", v1.RoleManager)
			bob := must(f.login(must(f.admin.Invite(ctx, "bob", true))))
			used := must(bob.AddSite(ctx, "depot", false))
			f.expect(f.attempt(used, own), "")
			replacement := must(bob.AddSite(ctx, "depot", true))
			pending := must(bob.AddSite(ctx, "kiosk", false))
			invitation := must(bob.Invite(ctx, "bob-2", true))
			f.restart()

			f.expect(revoke(f, bob), "")
			f.expect(f.attempt(replacement, other), relay.Unauthenticated)
			f.expect(f.attempt(pending, other), relay.Unauthenticated)
			f.expect(errorOf(f.admin.Site(ctx, "kiosk")), relay.NotFound)
			f.expect(errorOf(f.login(invitation)), relay.Unauthenticated)
			f.expect(f.attempt(used, own), "")
			f.expect(f.attempt(f.token, other), "")
		})
	}
}

func TestUsers(t *testing.T) {
	f := newFixture(t, 0)
	ctx := t.Context()
	f.run(f.link("a"), "a")
	f.awaitLinks("a")
	f.expect(errorOf(f.login(must(f.admin.AddSite(ctx, "depot", false)))), relay.Unauthenticated)
	stranger, err := f.login(f.adminToken())
	f.expect(err, relay.Unauthenticated)
	invitation := must(f.admin.Invite(ctx, "bob", false))
	bob := must(f.login(invitation))
	f.expect(errorOf(bob.Login(ctx, relay.LoginRequest{Secret: invitation.Secret})), "")
	for c, want := range map[*relay.Client]relay.Reason{stranger: relay.Unauthenticated, bob: ""} {
		f.expect(errorOf(c.Sites(ctx)), want)
		f.expect(errorOf(c.Site(ctx, "shop")), want)
		f.expect(errorOf(c.Users(ctx)), want)
	}
	for c, want := range map[*relay.Client]relay.Reason{stranger: relay.Unauthenticated, bob: relay.Forbidden} {
		f.expect(errorOf(c.AddSite(ctx, "shop", true)), want)
		f.expect(errorOf(c.Invite(ctx, "bob", true)), want)
		f.expect(c.RemoveSite(ctx, "shop"), want)
		f.expect(c.RemoveUser(ctx, "anna"), want)
		f.expect(c.SetGrant(ctx, "bob", "all"), want)
	}
	conn := f.dial(bob, "", "a")
	f.expect(f.admin.RemoveUser(ctx, "anna"), relay.Invalid)
	f.expect(f.admin.RemoveUser(ctx, "bob"), "")
	f.expectCut(conn)
	f.expect(errorOf(bob.Dial(ctx, "shop", "")), relay.Unauthenticated)
}

func TestNewAdminToken(t *testing.T) {
	f := newFixture(t, 0)
	f.restart()
	f.expect(errorOf(f.login(f.adminToken())), relay.Unauthenticated)
	os.Remove(f.file(AdminTokenFile))
	f.restart()
	token := f.adminToken()
	f.restart()
	f.expect(errorOf(must(f.login(token)).AddSite(t.Context(), "depot", false)), "")
	f.expect(errorOf(f.admin.Sites(t.Context())), relay.Unauthenticated)
}

func TestUnknownConnectionsAreLimited(t *testing.T) {
	f := newFixture(t, 0)
	f.run(f.link("a"), "a")
	f.awaitLinks("a")
	dialFrom := func(last byte) net.Conn {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, last)}}
		c := must(d.Dial("tcp", f.front.to.Load().(string)))
		t.Cleanup(func() { c.Close() })
		return c
	}
	slow := dialFrom(2)
	for range 2 * maxUnknown {
		dialFrom(1)
	}
	f.dial(f.admin, "", "a")
	f.expect(tls.Client(slow, &tls.Config{InsecureSkipVerify: true}).Handshake(), "")
	f.unknown.mu.Lock()
	defer f.unknown.mu.Unlock()
	if n := len(f.unknown.conns); n > maxUnknown {
		t.Errorf("%d connections wait, want at most %d", n, maxUnknown)
	}
}

func TestLimitedUser(t *testing.T) {
	f, ctx := newFixture(t, 0), t.Context()
	bob := must(f.login(must(f.admin.InviteLimited(ctx, "bob"))))
	sees := func(want int) {
		t.Helper()
		if sites := must(bob.Sites(ctx)); len(sites) != want {
			t.Errorf("bob sees %+v, want %d sites", sites, want)
		}
	}
	shop := []string{"shop"}
	must(f.admin.AddSite(ctx, "other", false))
	f.expect(bob.SetAccess(ctx, "bob", relay.Granted, shop), relay.Forbidden)
	f.expect(bob.SetLabels(ctx, "shop", relay.Labels{}), relay.Forbidden)
	f.expect(f.admin.SetAccess(ctx, "bob", relay.Granted, shop), "")
	f.restart()
	sees(1)
	f.expect(errorOf(bob.Site(ctx, "other")), relay.NotFound)
	if users := must(bob.Users(ctx)); len(users) != 1 {
		t.Errorf("bob sees the users %+v", users)
	}

	f.run(f.link("a"), "a")
	f.awaitLinks("a")
	conn := f.dial(bob, "", "a")
	f.expect(f.admin.SetAccess(ctx, "bob", relay.Revoking, shop), "")
	f.expectCut(conn)
	f.expect(errorOf(bob.Dial(ctx, "shop", "")), relay.NotFound)

	f.expect(f.admin.SetGrant(ctx, "bob", "at all sites"), "")
	must(f.admin.AddSite(ctx, "new", false))
	sees(1)
	f.expect(f.admin.RemoveUser(ctx, "bob"), "")
	bob = must(f.login(must(f.admin.InviteLimited(ctx, "bob"))))
	sees(0)
}

func TestInvitationLiftsNoLimit(t *testing.T) {
	f, ctx := newFixture(t, 0), t.Context()
	token := must(f.admin.InviteLimited(ctx, "bob"))
	f.restart()
	f.expect(errorOf(f.admin.Invite(ctx, "bob", false)), relay.Exists)
	must(f.login(token))
	f.expect(errorOf(f.admin.Invite(ctx, "bob", false)), relay.Exists)
	f.expect(errorOf(f.admin.InviteLimited(ctx, "bob")), "")
	f.expect(f.admin.RemoveUser(ctx, "bob"), "")
	f.expect(errorOf(f.admin.Invite(ctx, "bob", false)), "")
}

func TestLimitedUsersOfTheLastReleaseStayLimited(t *testing.T) {
	path := filepath.Join(t.TempDir(), registryFile)
	const stored = `{"users":{"anna":{"admin":true}},"limitedUsers":{"bob":{"limited":true}},` +
		`"limitedInvitations":{"carl":{"token":{"hash":"1"},"limited":true}}}`
	if err := os.WriteFile(path, []byte(stored), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := must(readRecords(path)); !r.Users["anna"].Admin || !r.Users["bob"].Limited || !r.Invitations["carl"].Limited {
		t.Errorf("users = %+v, invitations = %+v", r.Users, r.Invitations)
	}
}
