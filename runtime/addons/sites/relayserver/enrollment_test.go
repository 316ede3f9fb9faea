package relayserver

import (
	"context"
	"crypto/rand"
	"net/netip"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/addons/sites/relay/relaytest"
)

// testBox is the link of a box, with the last things that it has heard.
type testBox struct {
	*relay.BoxLink
	code       string
	siteSecret string
	installed  atomic.Bool // it says so only when it is asked to give up
	offer      atomic.Pointer[relay.BoxOffer]
	refusal    atomic.Pointer[relay.Reason]
}

func (f *fixture) box(token relay.Token) *testBox {
	cert, encryptionKey := must(relay.Certificate(relaytest.NewKey())), []byte(rand.Text())
	b := &testBox{siteSecret: relay.NewSecret()}
	b.code = relay.BoxCode(relay.Hash(cert.Leaf.RawSubjectPublicKeyInfo), encryptionKey)
	b.BoxLink = &relay.BoxLink{
		Token: token, Certificate: cert,
		Hello: func() relay.BoxHello {
			identity := relay.BoxIdentity{EncryptionKey: encryptionKey}
			return relay.BoxHello{BoxIdentity: identity, Secret: token.Secret, SiteToken: relay.Hash(b.siteSecret)}
		},
		OnAttempt: func(err error) { b.refusal.Store(new(relay.ReasonOf(err))) },
	}
	var newest int64
	b.OnOffer = func(o relay.BoxOffer) {
		newest = max(newest, o.ID)
		if o.ID == 0 && newest > 0 {
			b.Report(relay.BoxReport{Approval: newest, State: relay.BoxWaiting, Installed: b.installed.Load()})
		} else if o.ID > 0 {
			b.Report(relay.BoxReport{Approval: newest, State: relay.BoxInstalling})
		}
		b.offer.Store(&o)
	}
	f.background(b.Run)
	return b
}

func (f *fixture) awaitOffer(b *testBox, sealed string) {
	f.t.Helper()
	f.await("the offer "+sealed, func() bool { return b.offer.Load() != nil && string(b.offer.Load().Sealed) == sealed })
}

func (f *fixture) awaitRefusal(b *testBox, reason relay.Reason) {
	f.t.Helper()
	f.await("the refusal "+string(reason), func() bool { return b.refusal.Load() != nil && *b.refusal.Load() == reason })
}

func (f *fixture) waitingBox(token relay.Token) *testBox {
	b := f.box(token)
	f.awaitOffer(b, "")
	return b
}

func approvalOf(id int64, action relay.BoxAction, site string) relay.ApproveRequest {
	offer := relay.BoxOffer{ID: id, Sealed: []byte("approval " + strconv.FormatInt(id, 10))}
	return relay.ApproveRequest{BoxOffer: offer, Action: action, Site: site}
}

func (f *fixture) claim(b *testBox, site string) error {
	t := f.token
	t.Name, t.Secret = site, b.siteSecret
	return f.attempt(t, relaytest.NewAuthority().Issue("n1", "manager"))
}

func TestLifeOfAnApproval(t *testing.T) {
	f := newFixture(t, 0)
	ctx := t.Context()
	token := must(f.admin.CreateEnrollmentToken(ctx, "image"))
	b, rival := f.waitingBox(token), f.waitingBox(token)
	f.expect(f.claim(b, "north"), relay.Unauthenticated)
	asUser := must(relay.NewClient(token.Address, token.Fingerprint, relaytest.NewKey()))
	f.expect(errorOf(asUser.Login(ctx, relay.LoginRequest{Secret: token.Secret, Name: "eve"})), relay.Unauthenticated)

	f.expect(f.admin.Approve(ctx, b.code, approvalOf(1, relay.JoinSite, "north")), relay.NotFound)
	f.expect(f.admin.Approve(ctx, b.code, approvalOf(1, relay.FoundSite, "north")), "")
	f.awaitOffer(b, "approval 1")
	f.expect(f.admin.Approve(ctx, b.code, approvalOf(1, relay.FoundSite, "north")), relay.Exists)
	f.expect(f.admin.Approve(ctx, b.code, approvalOf(2, relay.FoundSite, "south")), relay.Exists)
	f.expect(f.admin.Approve(ctx, rival.code, approvalOf(2, relay.FoundSite, "north")), relay.Exists)
	f.expect(f.admin.Approve(ctx, b.code, approvalOf(2, relay.FoundSite, "north")), "")
	f.awaitOffer(b, "approval 2")

	t.Log("the approval outlasts the token and the relay's process")
	f.expect(f.admin.RevokeEnrollmentToken(ctx, "image"), "")
	f.awaitRefusal(rival, relay.Unauthenticated)
	b.offer.Store(nil)
	f.restart()
	f.awaitOffer(b, "approval 2")
	f.expect(f.claim(b, "north"), "")
	f.expect(f.admin.Approve(ctx, b.code, approvalOf(3, relay.FoundSite, "north")), relay.Exists)

	b.Report(relay.BoxReport{Approval: 2, State: relay.BoxDone, Progress: []byte("result")})
	f.awaitRefusal(b, relay.NotFound)
	f.restart()
	if got := must(f.admin.AwaitBox(ctx, b.code, "")); got.State != relay.BoxDone || string(got.Progress) != "result" {
		t.Errorf("box = %+v, want its result", got)
	}
	if files := must(os.ReadDir(f.file(approvalsDir))); len(files) > 0 {
		t.Errorf("approvals are left: %v", files)
	}
}

func TestApprovalEnds(t *testing.T) {
	for name, end := range map[string]func(context.Context, *fixture, *testBox) error{
		"canceled":     func(ctx context.Context, f *fixture, b *testBox) error { return f.admin.CancelApproval(ctx, b.code) },
		"site removed": func(ctx context.Context, f *fixture, _ *testBox) error { return f.admin.RemoveSite(ctx, "north") },
		"author gone":  func(ctx context.Context, f *fixture, _ *testBox) error { return f.admin.RemoveUser(ctx, "bob") },
		"other token": func(ctx context.Context, f *fixture, _ *testBox) error {
			return errorOf(f.admin.AddSite(ctx, "north", false))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, 0)
			ctx := t.Context()
			bob := must(f.login(must(f.admin.Invite(ctx, "bob", true))))
			b := f.waitingBox(must(bob.CreateEnrollmentToken(ctx, "image")))
			f.expect(bob.Approve(ctx, b.code, approvalOf(1, relay.FoundSite, "north")), "")
			f.awaitOffer(b, "approval 1")
			f.expect(end(ctx, f, b), "")
			f.awaitOffer(b, "")
			f.expect(f.claim(b, "north"), relay.Unauthenticated)
			if got := must(f.admin.Boxes(ctx)); len(got) != 1 || got[0].State != relay.BoxWaiting {
				t.Errorf("boxes = %+v, want one that waits", got)
			}
		})
	}
}

func TestCancelIsRefusedOnceABoxIsInstalled(t *testing.T) {
	f := newFixture(t, 0)
	b := f.waitingBox(must(f.admin.CreateEnrollmentToken(t.Context(), "image")))
	f.expect(f.admin.Approve(t.Context(), b.code, approvalOf(1, relay.FoundSite, "north")), "")
	f.awaitOffer(b, "approval 1")
	b.installed.Store(true)
	f.expect(f.admin.CancelApproval(t.Context(), b.code), relay.Exists)
	f.expect(f.claim(b, "north"), "")
}

func TestSiteThatIsBackIsReplacedOnlyByForce(t *testing.T) {
	f := newFixture(t, 0)
	ctx := t.Context()
	b := f.waitingBox(must(f.admin.CreateEnrollmentToken(ctx, "image")))
	stop := f.run(f.link("n1"), "a")
	f.awaitLinks("n1")
	f.expect(f.admin.Approve(ctx, b.code, approvalOf(1, relay.ReplaceSite, "shop")), relay.Exists)
	stop()
	f.awaitLinks("")
	f.expect(f.admin.Approve(ctx, b.code, approvalOf(1, relay.ReplaceSite, "shop")), "")
	f.awaitOffer(b, "approval 1")
	f.run(f.link("n1"), "a")
	f.awaitOffer(b, "")
	f.await("the box waits again", func() bool { return f.Boxes()[0].State == relay.BoxWaiting })

	forced := approvalOf(2, relay.ReplaceSite, "shop")
	forced.Force = true
	f.expect(f.admin.Approve(ctx, b.code, forced), "")
	f.cancelReplacement(relay.Hello{Site: "shop"})
	f.expect(f.claim(b, "shop"), "")
}

func TestOnlyAdministratorsDecideOnBoxes(t *testing.T) {
	f := newFixture(t, 0)
	ctx := t.Context()
	b := f.waitingBox(must(f.admin.CreateEnrollmentToken(ctx, "image")))
	colleague := must(f.login(must(f.admin.Invite(ctx, "bob", false))))
	limited := must(f.login(must(f.admin.InviteLimited(ctx, "carl"))))
	for c, listed := range map[*relay.Client]int{colleague: 1, limited: 0} {
		f.expect(c.Approve(ctx, b.code, approvalOf(1, relay.ReplaceSite, "shop")), relay.Forbidden)
		f.expect(c.CancelApproval(ctx, b.code), relay.Forbidden)
		f.expect(errorOf(c.AwaitBox(ctx, b.code, "")), relay.Forbidden)
		f.expect(errorOf(c.CreateEnrollmentToken(ctx, "own")), relay.Forbidden)
		f.expect(errorOf(c.EnrollmentTokens(ctx)), relay.Forbidden)
		f.expect(c.RevokeEnrollmentToken(ctx, "image"), relay.Forbidden)
		if got := must(c.Boxes(ctx)); len(got) != listed {
			t.Errorf("boxes = %+v, want %d", got, listed)
		}
	}
}

func TestThousandBoxesDoNotDisturbASite(t *testing.T) {
	f := newFixture(t, 0)
	token := must(f.admin.CreateEnrollmentToken(t.Context(), "image"))
	token.Address = f.front.to.Load().(string) // the gateway would need more descriptors than the boxes
	var attempts atomic.Int32
	link := f.link("n1")
	link.OnAttempt = func(string, error) { attempts.Add(1) }
	f.run(link, "a")
	f.awaitLinks("n1")
	records := f.registry.get()
	const boxes, atOnce = 1000, 100
	for started := atOnce; started <= boxes; started += atOnce {
		for range atOnce {
			f.box(token).Report(relay.BoxReport{State: relay.BoxDone})
		}
		_ = f.dial(f.admin, "", "a").Close()
		f.await("the boxes", func() bool { return len(f.Boxes()) == started })
	}
	_ = f.dial(f.admin, "", "a").Close()
	if got := len(must(f.admin.Boxes(t.Context()))); got != boxes {
		t.Errorf("%d boxes are listed, want %d", got, boxes)
	}
	if attempts.Load() != 1 || f.registry.get() != records {
		t.Errorf("the site has connected %d times, or the registry was written", attempts.Load())
	}
}

func TestWaitingBoxesAreLimitedAndExpire(t *testing.T) {
	all, stored := boxes{byCode: map[string]*box{}}, new(records).clone()
	flood, shop := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	add := func(code string, source netip.Addr) error {
		return all.add(code, &box{source: source, since: time.Now(), conn: &boxConn{cancel: func() {}}}, stored)
	}
	stored.Approvals["approved"] = approval{ID: 1}
	for i := range maxWaiting {
		if err := add(strconv.Itoa(i), flood); err != nil {
			t.Fatal(err)
		}
	}
	if err := add("more", flood); relay.ReasonOf(err) != relay.Forbidden {
		t.Errorf("one more box of the flood: %v, want a refusal", err)
	}
	if add("shop", shop) != nil || add("approved", flood) != nil || len(all.byCode) != maxWaiting+1 {
		t.Errorf("the flood keeps others out, or the list has grown to %d", len(all.byCode))
	}
	all.change("shop", all.byCode["shop"].conn, func(b *box) { b.conn, b.left = nil, time.Now().Add(-absentLifetime/2) })
	if _, ok := all.candidate("shop", stored); !ok {
		t.Error("a box has expired early")
	}
	all.byCode["shop"].left = time.Now().Add(-2 * absentLifetime)
	if _, ok := all.candidate("shop", stored); ok {
		t.Error("a box has not expired")
	}
}
