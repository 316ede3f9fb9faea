package relayserver

import (
	"context"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
)

const testVoucher = `{"mac":"proof"}`

// copyRegistry returns what restores the relay to this moment.
func (f *fixture) copyRegistry() (restore func()) {
	data := must(os.ReadFile(f.file(registryFile)))
	return func() {
		f.stop()
		f.expect(os.WriteFile(f.file(registryFile), data, 0o600), "")
		f.start(f.config)
	}
}

func (f *fixture) vouching(l *relay.Link) *relay.Link {
	f.expect(l.Reporter.SetSummary([]byte(`{"voucher":`+testVoucher+`}`)), "")
	return l
}

func (f *fixture) awaitClaim() (claim relay.Claim) {
	f.t.Helper()
	f.await("a claim with a voucher", func() bool {
		for _, x := range f.openClaims() {
			claim = x.Claim
		}
		return string(claim.Voucher) == testVoucher
	})
	return claim
}

func TestLostSiteIsAdopted(t *testing.T) {
	f := newFixture(t, 0)
	ctx := t.Context()
	colleague := must(f.login(must(f.admin.Invite(ctx, "bob", false))))
	limited := must(f.login(must(f.admin.InviteLimited(ctx, "carl"))))
	f.expect(f.admin.RemoveSite(ctx, "shop"), "")
	restore := f.copyRegistry()
	f.token = must(f.admin.AddSite(ctx, "shop", false))
	f.run(f.vouching(f.link("n1")), "a")
	f.awaitLinks("n1")
	restore()
	records := f.registry.get()
	claim := f.awaitClaim()
	if claim.Authority != v1.Fingerprint(f.ca.Cert.Raw) || f.registry.get() != records {
		t.Errorf("claim = %+v; want the site's authority, and no write", claim)
	}
	if got := must(limited.Claims(ctx)); len(got.Claims)+len(got.Removals) > 0 {
		t.Errorf("a limited user sees %+v", got)
	}
	request := relay.AdoptRequest{Claim: claim.ID, Labels: relay.Labels{Values: map[string]string{"wave": "pilot"}}}
	f.expect(colleague.Adopt(ctx, "shop", request), relay.Forbidden)
	f.expect(limited.Adopt(ctx, "shop", request), relay.Forbidden)
	f.expect(f.admin.Adopt(ctx, "depot", request), relay.NotFound)
	f.expect(f.admin.Adopt(ctx, "shop", request), "")
	f.restart()
	f.awaitLinks("n1")
	f.dial(f.admin, "", "a")
	if got := must(f.admin.Claims(ctx)).Claims; len(got) > 0 || f.shop().Labels.Values["wave"] != "pilot" {
		t.Errorf("claims = %+v, site = %+v; want no claim, and the label", got, f.shop())
	}
}

func TestForgottenSuccessorIsAdopted(t *testing.T) {
	f := newFixture(t, 0)
	a, original := f.ca.Issue("a", v1.RoleManager), relay.Hello{Store: "1", Revision: 1}
	f.expect(f.attempt(f.token, a), "")
	restore := f.copyRegistry()
	f.run(f.vouching(f.linkWith(f.successorAt("2", 100), a)), "s")
	f.await("the notice", func() bool { return f.registry.get().Sites["shop"].isSuperseded(1) })
	if got := f.openClaims(); len(got) > 0 {
		t.Errorf("a known successor has a claim: %+v", got)
	}
	restore()
	f.expectAnswer(original, a, "", 0)
	claim := f.awaitClaim()
	if !claim.Linked {
		t.Errorf("claim = %+v, want it to be linked", claim)
	}
	request := relay.AdoptRequest{Claim: claim.ID}
	f.expect(f.admin.DismissClaim(t.Context(), "shop", request.Claim), relay.Invalid)
	f.expect(f.admin.Adopt(t.Context(), "shop", request), relay.Exists)
	request.Force = true
	f.expect(f.admin.Adopt(t.Context(), "shop", request), "")
	f.expectAnswer(original, a, relay.Unauthenticated, 100)
	f.awaitLinks("a")
	f.dial(f.admin, "", "s")
	if got := f.openClaims(); len(got) > 0 {
		t.Errorf("claims are left: %+v", got)
	}
}

func TestRotationSinceTheCopyNeedsNoAdoption(t *testing.T) {
	f := newFixture(t, 0)
	old, next := f.ca.Issue("a", v1.RoleManager), relaytest.NewAuthority()
	rotated := next.Issue("a", v1.RoleManager, f.ca.Endorse(next))
	f.expect(f.attempt(f.token, old), "")
	restore := f.copyRegistry()
	f.expect(f.attempt(f.token, rotated), "")
	restore()
	f.expect(f.attempt(f.token, rotated), "")
	f.expect(f.attempt(f.token, old), relay.Unauthenticated)
	list := must(f.admin.Claims(t.Context()))
	if len(list.Claims) != 1 || len(list.Removals) != 1 || list.Removals[0].Key != list.Claims[0].Key {
		t.Errorf("%+v, want the claim of the former authority, and its removal", list)
	}
}

func TestAcceptanceEndsAClaimForGood(t *testing.T) {
	f := newFixture(t, 0)
	own, next := f.ca.Issue("a", v1.RoleManager), relaytest.NewAuthority()
	early := f.token
	early.Secret = ""
	f.expect(f.attempt(early, own), relay.Unauthenticated)
	f.expect(f.attemptFrom("rival", early, relaytest.NewAuthority().Issue("a", v1.RoleManager)), relay.Unauthenticated)
	f.expect(f.attempt(f.token, own), "")
	f.expect(f.attempt(f.token, next.Issue("a", v1.RoleManager, f.ca.Endorse(next))), "")
	if got := must(f.admin.Claims(t.Context())).Claims; len(got) != 1 || got[0].Authority == v1.Fingerprint(f.ca.Cert.Raw) {
		t.Errorf("claims = %+v, want only that of the rival", got)
	}
}

func TestRemovalEndsTheClaimOfAnUnknownSite(t *testing.T) {
	f := newFixture(t, 0)
	f.token.Name = "closed"
	attempt := func() (refusal error) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		l := f.vouching(f.link("n1"))
		l.OnAttempt = func(_ string, err error) {
			refusal = err
			cancel()
		}
		l.Run(ctx)
		f.expect(refusal, relay.Unauthenticated)
		return refusal
	}
	if !relay.RetriesSoon(attempt()) {
		t.Error("a site that may be adopted is left to its longest wait")
	}
	f.expect(f.admin.RemoveSite(t.Context(), "closed"), "")
	f.expect(f.admin.RemoveSite(t.Context(), "closed"), relay.NotFound)
	if relay.RetriesSoon(attempt()) {
		t.Error("a removed site is asked to keep dialing often")
	}
}

func TestDismissalOfARivalLeavesTheSite(t *testing.T) {
	f := newFixture(t, 0)
	ctx, own := t.Context(), relaytest.NewAuthority().Issue("a", v1.RoleManager)
	colleague := must(f.login(must(f.admin.Invite(ctx, "bob", false))))
	f.expect(f.attempt(f.token, own), "")
	f.run(f.vouching(f.link("n1")), "rival")
	claim := f.awaitClaim()
	f.expect(colleague.DismissClaim(ctx, "shop", claim.ID), relay.Forbidden)
	f.expect(f.admin.DismissClaim(ctx, "depot", claim.ID), relay.NotFound)
	f.expect(f.admin.DismissClaim(ctx, "shop", claim.ID), "")
	f.restart()
	f.expect(f.attempt(f.token, own), "")
	if got := must(f.admin.Claims(ctx)).Removals; len(got) != 1 || got[0].Key != claim.Key {
		t.Errorf("removals = %+v, want only that of the rival", got)
	}
}

func TestClaimsAreLimitedAndExpire(t *testing.T) {
	all := claims{byID: map[string]*claim{}}
	add := func(id, source string, at time.Time) {
		all.add(claim{Claim: relay.Claim{ID: id, LastAttempt: at}, source: netip.MustParseAddr(source)})
	}
	add("gone", "192.0.2.3", time.Now().Add(-2*claimLifetime))
	add("shop", "192.0.2.2", time.Now().Add(-claimLifetime/2))
	for i := range maxClaims + 10 {
		add(strconv.Itoa(i), "192.0.2.1", time.Now())
	}
	if len(all.byID) != maxClaims || all.byID["shop"] == nil || all.byID["gone"] != nil {
		t.Errorf("%d claims; want %d, with shop and without gone", len(all.byID), maxClaims)
	}
}

func TestLostEnrollmentTokenIsRestored(t *testing.T) {
	f := newFixture(t, 0)
	ctx := t.Context()
	colleague := must(f.login(must(f.admin.Invite(ctx, "bob", false))))
	restore := f.copyRegistry()
	token := must(f.admin.CreateEnrollmentToken(ctx, "image"))
	restore()
	f.expect(colleague.RestoreEnrollmentToken(ctx, token), relay.Forbidden)
	f.expect(f.admin.RestoreEnrollmentToken(ctx, token), "")
	f.expect(f.admin.RestoreEnrollmentToken(ctx, token), "")
	f.waitingBox(token)
	other := token
	other.Secret = relay.NewSecret()
	f.expect(f.admin.RestoreEnrollmentToken(ctx, other), relay.Exists)
	f.expect(f.admin.RevokeEnrollmentToken(ctx, "image"), "")
	f.expect(f.admin.RestoreEnrollmentToken(ctx, token), relay.Invalid)
}
