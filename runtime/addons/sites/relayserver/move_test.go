package relayserver

import (
	"fmt"
	"testing"

	"warren.io/warren/runtime/addons/sites/relay"
)

// moveAway restarts the relay with another address. The former one still leads to it.
func (f *fixture) moveAway() (address string) {
	f.config.Advertise = newGateway(f.t, f.front.address).address
	f.restart()
	return f.config.Advertise
}

func (f *fixture) awaitDependents(want string) {
	f.t.Helper()
	f.await("the dependents "+want, func() bool {
		m := f.move()
		return fmt.Sprint(m.Sites, m.PendingSites, m.Tokens, m.Boxes) == want
	})
}

func TestMoveNamesWhatDependsOnTheFormerAddress(t *testing.T) {
	f := newFixture(t, 0)
	ctx := t.Context()
	b := f.waitingBox(must(f.admin.CreateEnrollmentToken(ctx, "image")))
	must(f.admin.AddSite(ctx, "depot", false))
	stop := f.run(f.link("n1"), "a")
	f.awaitLinks("n1")
	stop()
	f.awaitLinks("")
	f.awaitDependents("[] [] [] []")
	address := f.moveAway()
	f.awaitDependents("[shop] [depot] [image] [" + b.code + "]")
	f.await("the box hears of the move", func() bool { return b.offer.Load().Address == address })
	if got := must(f.admin.Move(ctx)); len(got.Warnings()) != 4 || fmt.Sprint(got.Former) != "["+f.front.address+"]" {
		t.Errorf("move = %+v", got)
	}
	if got := must(must(f.login(must(f.admin.InviteLimited(ctx, "carl")))).Move(ctx)); len(got.Warnings()) > 0 {
		t.Errorf("a limited user sees %+v", got)
	}

	own := f.link("n1")
	f.behindGateway(own) // an address that the relay has never advertised
	f.run(own, "a")
	must(f.admin.AddSite(ctx, "depot", false))
	f.waitingBox(must(f.admin.CreateEnrollmentToken(ctx, "later")))
	f.expect(f.admin.RevokeEnrollmentToken(ctx, "image"), "")
	f.awaitDependents("[] [] [] []")
}

func TestMoveOfARelayOfAnEarlierRelease(t *testing.T) {
	f := newFixture(t, 0)
	f.expect(f.update(func(r *records) error {
		r.Addresses, r.Sites["shop"] = nil, siteRecord{Authority: "key"}
		r.EnrollmentTokens["image"] = enrollmentToken{Hash: relay.Hash("secret")}
		return nil
	}), "")
	f.moveAway()
	f.awaitDependents("[shop] [] [image] []")
}
