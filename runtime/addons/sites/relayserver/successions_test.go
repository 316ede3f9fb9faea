package relayserver

import (
	"context"
	"crypto/tls"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
	"warren.io/warren/runtime/pki"
)

// linkWith returns the link of a manager that says hello.
func (f *fixture) linkWith(hello relay.Hello, cert tls.Certificate) *relay.Link {
	l := relaytest.NewLink(f.token, cert)
	hello.Site = "shop"
	l.Identify = func() (relay.Hello, tls.Certificate) { return hello, cert }
	return l
}

// successorAt returns the hello of a machine that replaces manager a, with a new token.
func (f *fixture) successorAt(store string, epoch int64) relay.Hello {
	return relay.Hello{Store: store, Revision: epoch, Secret: must(f.admin.AddSite(f.t.Context(), "shop", true)).Secret,
		Succession: &pki.SuccessionNotice{Cluster: "X", Node: "a", Epoch: epoch}}
}

// expectAnswer makes one attempt. notice is the epoch of the one that has to come with a refusal, or 0.
func (f *fixture) expectAnswer(hello relay.Hello, cert tls.Certificate, reason relay.Reason, notice int64) {
	f.t.Helper()
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	var got int64
	var result error
	l := f.linkWith(hello, cert)
	l.OnReplaced = func(_ context.Context, n pki.SuccessionNotice) { got = n.Epoch }
	l.OnAttempt = func(_ string, err error) {
		result = err
		cancel()
	}
	l.Run(ctx)
	f.expect(result, reason)
	if got != notice {
		f.t.Errorf("the epoch of the notice = %d, want %d", got, notice)
	}
}

func TestSuccessorShutsOutItsPredecessors(t *testing.T) {
	f := newFixture(t, 0)
	a, original := f.ca.Issue("a", v1.RoleManager), relay.Hello{Store: "1", Revision: 99}
	told := make(chan pki.SuccessionNotice, 1)
	old := f.link("a")
	old.OnReplaced = func(ctx context.Context, n pki.SuccessionNotice) {
		told <- n
		<-ctx.Done()
	}
	f.run(old, "o")
	f.awaitLinks("a")
	conn := f.dial(f.admin, "", "o")

	first := f.successorAt("2", 100)
	stop := f.run(f.linkWith(first, a), "s")
	f.expectCut(conn)
	f.await("the notice", func() bool { return len(told) > 0 })
	f.awaitLinks("a")
	f.dial(f.admin, "", "s")
	stop()
	f.restart()
	f.expectAnswer(original, a, relay.Unauthenticated, 100)
	f.expectAnswer(original, f.ca.Issue("b", v1.RoleManager), relay.Unauthenticated, 0) // it has to join the successor
	f.expectAnswer(original, relaytest.NewAuthority().Issue("a", v1.RoleManager), relay.Unauthenticated, 0)
	f.expectAnswer(relay.Hello{Store: "rehearsal", Revision: 150}, a, "", 0)

	rotated := relaytest.NewAuthority()
	renewed := rotated.Issue("a", v1.RoleManager, f.ca.Endorse(rotated))
	f.expectAnswer(first, renewed, "", 0)
	f.expectAnswer(f.successorAt("3", 200), renewed, "", 0)
	f.expectAnswer(first, renewed, relay.Unauthenticated, 200)
	f.expectAnswer(original, a, relay.Unauthenticated, 100) // which it can verify
}

func TestNoticeNeedsAToken(t *testing.T) {
	f := newFixture(t, 0)
	a, original := f.ca.Issue("a", v1.RoleManager), relay.Hello{Store: "1", Revision: 5, Secret: f.token.Secret}
	f.expectAnswer(original, a, "", 0)
	for _, store := range []string{"1", "2"} {
		f.expectAnswer(relay.Hello{Store: store, Revision: 100, Succession: &pki.SuccessionNotice{Node: "a", Epoch: 100}}, a, "", 0)
		f.expectAnswer(original, a, "", 0)
	}

	// A manager that has joined the successor may be the first to use the token.
	successor := f.successorAt("2", 100)
	joined := successor
	joined.Succession = nil
	f.expectAnswer(joined, f.ca.Issue("b", v1.RoleManager), "", 0)
	f.expectAnswer(successor, a, "", 0)
	f.expectAnswer(original, a, relay.Unauthenticated, 100)

	original.Secret = must(f.admin.AddSite(t.Context(), "shop", true)).Secret
	f.expectAnswer(original, a, "", 0)
	f.expectAnswer(original, a, "", 0)
}
