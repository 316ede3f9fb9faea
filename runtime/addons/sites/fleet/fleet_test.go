package fleet

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

var anna = Member{Name: "anna", Role: v1.RoleAdmin, Key: strings.Repeat("a", 64)}

func TestEveryDamageToASiteLoginIsNoticed(t *testing.T) {
	e := SiteLogin{Nonce: "nonce", Secret: "secret", Members: []Member{anna, anna}}
	text := e.Encode()
	if got, err := ParseSiteLogin(text); err != nil || !reflect.DeepEqual(got, e) {
		t.Fatalf("parsed %+v, %v; want %+v", got, err, e)
	}
	for i := range text {
		for _, damaged := range []string{text[:i], text[:i] + text[i+1:], text[:i] + "~" + text[i:]} {
			if _, err := ParseSiteLogin(damaged); err == nil {
				t.Errorf("%q is accepted", damaged)
			}
		}
	}
}

func TestVoucherIsBoundToFleetSiteAndAuthority(t *testing.T) {
	s := NewSecret()
	voucher := s.Enroll("shop", nil).Vouch("authority")
	if !s.Verify("shop", voucher) {
		t.Error("the voucher is refused")
	}
	changed := voucher
	changed.Authority = "another"
	for name, accepted := range map[string]bool{
		"another site": s.Verify("depot", voucher), "another fleet": NewSecret().Verify("shop", voucher),
		"another authority": s.Verify("shop", changed), "no voucher": s.Verify("shop", Voucher{}),
	} {
		if accepted {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestGrantIsBoundToUserKeyAndRole(t *testing.T) {
	s := NewSecret()
	u := relay.User{Name: "bob", Key: "key", Proof: s.Proof("bob", "key")}
	u.Grant = s.Grant(u, v1.RoleViewer)
	if !s.Proves(u) || s.Granted(u) != v1.RoleViewer {
		t.Errorf("%+v is refused", u)
	}
	for _, changed := range []relay.User{
		{Name: "bob", Key: "other", Proof: u.Proof, Grant: u.Grant},
		{Name: "bobk", Key: "ey", Proof: u.Proof, Grant: u.Grant},
		{Name: "bob", Key: "key", Grant: strings.Replace(u.Grant, "viewer", "admin", 1)},
	} {
		if s.Proves(changed) || s.Granted(changed) != "" {
			t.Errorf("%+v is accepted", changed)
		}
	}
}

func TestSecretOfOneUserProvesNothingElse(t *testing.T) {
	s := NewSecret()
	bobs := s.OnlyFor("bob")
	bob := relay.User{Name: "bob", Key: "key", Proof: bobs.Proof("bob", "key")}
	if !s.Proves(bob) {
		t.Error("Bob's key is refused")
	}
	for _, secret := range []Secret{bobs, bobs.OnlyFor("anna")} {
		if s.Proves(relay.User{Name: "anna", Key: "key", Proof: secret.Proof("anna", "key")}) {
			t.Error("Bob has proved a key for Anna")
		}
	}
	if bob.Grant = bobs.Grant(bob, v1.RoleAdmin); s.Granted(bob) != "" {
		t.Error("Bob has granted himself a role")
	}
	if s.Verify("shop", bobs.Enroll("shop", nil).Vouch("authority")) {
		t.Error("Bob has vouched for a site")
	}
}

func TestMemberLeavesAnotherLoginAlone(t *testing.T) {
	mem := memstore.New()
	direct := meta.New[v1.User]("anna")
	direct.Spec.Role = v1.RoleViewer
	s := store.Admit(mem, v1.Kinds, time.Now)
	if _, err := s.Commit(t.Context(), store.CreateOp(direct)); err == nil {
		t.Fatal("a user without a key was admitted")
	}
	if _, err := mem.Commit(t.Context(), store.CreateOp(direct)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		op, err := anna.Op(t.Context(), s)
		if err != nil || op.Key.Name != "anna-relay" {
			t.Fatalf("operation on %s, %v; want anna-relay", op.Key, err)
		}
		if _, err := s.Commit(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
}

func TestGrantKeepsTheProject(t *testing.T) {
	for _, c := range []struct{ stored, given, want string }{
		{"till", "", "till"}, {"till", "*", "*"}, {"", "till", "till"}, {"", "", "an error"},
	} {
		u := meta.New[v1.User]("tom")
		u.Spec = v1.UserSpec{Role: v1.RoleTechnician, Project: c.stored, Key: anna.Key}
		tom := Member{Name: "tom", Role: v1.RoleTechnician, Project: c.given, Key: anna.Key}
		got := "an error"
		if op, err := tom.Op(t.Context(), memstore.New(u)); err == nil {
			got = op.Object.(*v1.User).Spec.Project
		}
		if got != c.want {
			t.Errorf("project %q over %q = %q, want %q", c.given, c.stored, got, c.want)
		}
	}
}

func TestVerdictIsCurrentOrUnknown(t *testing.T) {
	const healthy = `{"verdict":"Healthy","releases":["1"],"future":1}`
	link := func(quorum bool, summary string) relay.LinkInfo {
		return relay.LinkInfo{Report: relay.Report{Quorum: quorum, Summary: []byte(summary)}}
	}
	for want, links := range map[string][]relay.LinkInfo{
		"Silent Unknown":    nil,
		"NoQuorum Unknown":  {link(false, healthy)},
		"Duplicate Unknown": {link(true, healthy), {Twin: true}},
		"Connected Unknown": {link(true, `{"verdict":7}`), link(false, healthy)},
		"Connected Healthy": {link(true, ""), link(true, healthy)},
	} {
		site := relay.Site{State: relay.SiteSilent, Summary: []byte(healthy), Links: links}
		if links != nil {
			site.State = relay.SiteConnected
		}
		if s := StatusOf(site); string(s.State)+" "+s.Verdict != want || s.Release() != "1" {
			t.Errorf("status = %+v, want %s and release 1", s, want)
		}
	}
}

func TestGrantRemembersTheProject(t *testing.T) {
	mem := memstore.New()
	var got v1.UserSpec
	for _, m := range []Member{{Role: v1.RoleTechnician, Project: "till"}, {Role: v1.RoleOperator}, {Role: v1.RoleTechnician}} {
		m.Name, m.Key = "tom", anna.Key
		op, err := m.Op(t.Context(), mem)
		if err == nil {
			_, err = mem.Commit(t.Context(), op)
		}
		if err != nil {
			t.Fatal(err)
		}
		got = op.Object.(*v1.User).Spec
	}
	if got.Project != "till" {
		t.Errorf("project = %q, want till", got.Project)
	}
}

func TestNewTokenOfASiteChangesOnlyItsAuthor(t *testing.T) {
	bob := Member{Name: "bob", Role: v1.RoleAdmin, Key: strings.Repeat("b", 64)}
	token := relay.Token{Name: "shop", Fingerprint: "relay", Login: NewSecret().Enroll("shop", []Member{anna, bob}).Encode()}
	for site, want := range map[string]int{"shop": 1, "another": 2} {
		r := meta.New[v1.Relay](v1.RelayName)
		r.Spec.Site, r.Spec.Fingerprint = site, "relay"
		ops, err := TokenOps(t.Context(), memstore.New(r), token)
		if err != nil || len(ops) != want || ops[0].Key.Name != "anna" {
			t.Errorf("at the site %s: %v, %v; want %d users, anna first", site, ops, err, want)
		}
	}
}
