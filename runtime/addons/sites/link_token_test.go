package sites

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestFlagAppliesEachTokenOnce(t *testing.T) {
	ctx, key := t.Context(), meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName}
	s := memstore.New(meta.New[v1.Cluster](v1.ClusterName))
	start := func(site, want string) {
		t.Helper()
		token := relay.Token{Name: site, Secret: site, Address: "relay:443", Fingerprint: relay.NewSecret()}
		if err := (RelayFlag{Token: token, Store: store.Admit(s, v1.Kinds, time.Now)}).try(ctx); err != nil {
			t.Fatal(err)
		}
		var spec v1.RelaySpec
		if o, err := s.Get(ctx, key); err == nil {
			spec = o.(*v1.Relay).Spec
		}
		if err := recordToken(ctx, s, spec.TokenID); err != nil || spec.Site != want || !spec.Token.IsZero() {
			t.Errorf("after the token of %s: spec = %+v, %v; want the site %q", site, spec, err, want)
		}
	}
	start("first", "first")
	start("second", "first")
	if _, err := s.Commit(ctx, store.Op{Verb: store.Delete, Key: key, Guard: store.Any}); err != nil {
		t.Fatal(err)
	}
	start("second", "second")
	start("first", "second")
	s.Commit(ctx, store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
	start("second", "")
}
