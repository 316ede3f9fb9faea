package relayserver

import (
	"crypto/tls"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
)

func (f *fixture) reportUnsaved(cert tls.Certificate, revision int64, volumes ...string) error {
	r := relay.UnsavedReport{Hello: relay.Hello{Site: "shop", Revision: revision}}
	for _, name := range volumes {
		r.Volumes = append(r.Volumes, relay.UnsavedVolume{Name: name, Path: "/data"})
	}
	return relay.ReportUnsaved(f.t.Context(), f.token.Address, f.token.Fingerprint, cert, r)
}

// expectNotice compares the description of the shop's returned box, or with "" expects none.
func (f *fixture) expectNotice(want string) {
	f.t.Helper()
	got := ""
	for _, b := range must(f.admin.Site(f.t.Context(), "shop")).ReturnedBoxes {
		got += b.Describe()
	}
	if !strings.Contains(got, want) || want == "" && got != "" {
		f.t.Errorf("the notice = %q, want %q", got, want)
	}
}

func TestNoticeOfAReturnedBox(t *testing.T) {
	f := newFixture(t, 0)
	a, original := f.ca.Issue("a", v1.RoleManager), relay.Hello{Store: "1", Revision: 5, Secret: f.token.Secret}
	f.expectAnswer(original, a, "", 0)
	f.expect(f.reportUnsaved(a, 5, "db"), relay.Unauthenticated) // it is the site
	f.expectAnswer(f.successorAt("2", 100), a, "", 0)
	for _, other := range []tls.Certificate{
		f.ca.Issue("b", v1.RoleManager), f.ca.Issue("a", v1.RoleWorker), relaytest.NewAuthority().Issue("a", v1.RoleManager),
	} {
		f.expect(f.reportUnsaved(other, 5, "db"), relay.Unauthenticated)
	}
	f.expect(f.reportUnsaved(a, 100, "db"), relay.Unauthenticated)
	f.expect(f.reportUnsaved(a, 5, "\x1b[2J"), relay.Invalid)
	f.expectNotice("")

	f.expectAnswer(original, a, relay.Unauthenticated, 100)
	f.expectNotice("may have data")
	f.expect(f.reportUnsaved(a, 5), "")
	f.expectAnswer(original, a, relay.Unauthenticated, 100)
	f.expectNotice("")

	f.expect(f.reportUnsaved(a, 5, "db"), "")
	f.expect(f.reportUnsaved(a, 5), "")
	f.restart()
	f.expectNotice("volume db")

	bob := must(f.login(must(f.admin.Invite(t.Context(), "bob", false))))
	f.expect(bob.DismissReturnedBoxes(t.Context(), "shop"), relay.Forbidden)
	f.expectNotice("volume db")
	f.expect(f.admin.DismissReturnedBoxes(t.Context(), "shop"), "")
	f.expect(f.reportUnsaved(a, 5, "db"), "") // after its next boot
	f.restart()
	f.expectNotice("")
}
