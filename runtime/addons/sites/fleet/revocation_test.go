package fleet

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func siteWithUsers(t *testing.T) (store.Store, map[string]*ecdsa.PrivateKey) {
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ID = "SHOP"
	s, keys := memstore.New(cluster), map[string]*ecdsa.PrivateKey{}
	for name, role := range map[string]v1.Role{"anna": v1.RoleAdmin, "bob": v1.RoleAdmin, "olga": v1.RoleOperator} {
		keys[name], _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		public, _ := x509.MarshalPKIXPublicKey(&keys[name].PublicKey)
		u := meta.New[v1.User](name)
		u.Spec = v1.UserSpec{Role: role, Key: relay.Hash(public)}
		if _, err := s.Commit(t.Context(), store.CreateOp(u)); err != nil {
			t.Fatal(err)
		}
	}
	return s, keys
}

func TestConfirmedRevocationSparesLaterGrants(t *testing.T) {
	s, keys := siteWithUsers(t)
	bobs, _ := usersWithKeys(t.Context(), s, "bob")
	created := bobs[0].Metadata.UID
	for _, c := range []struct {
		cluster  string
		revision int64
		left     int
	}{{"SHOP", created - 1, 1}, {"FORMER", created + 1, 1}, {"SHOP", created + 1, 0}} {
		r := relay.Revocation{User: "bob", Admin: "anna", Cluster: c.cluster, Revision: c.revision}
		r, _ = r.Signed("shop", keys["anna"])
		widened := r
		widened.Cluster = ""
		if err := Revoke(t.Context(), s, "shop", widened); relay.ReasonOf(err) != relay.Forbidden {
			t.Errorf("%+v without its limit: %v, want a refusal", c, err)
		}
		err := Revoke(t.Context(), s, "shop", r)
		if left, _ := usersWithKeys(t.Context(), s, "bob"); err != nil || len(left) != c.left {
			t.Errorf("%+v: %v, and %d users bob are left", c, err, len(left))
		}
	}
}

func TestOnlyAdminsOfTheSiteRevoke(t *testing.T) {
	s, keys := siteWithUsers(t)
	for _, c := range []struct {
		site, user, admin, signer string
		want                      relay.Reason
	}{
		{"shop", "bob", "olga", "olga", relay.Forbidden},
		{"shop", "bob", "anna", "olga", relay.Forbidden},
		{"other", "bob", "anna", "anna", relay.Forbidden},
		{"shop", "olga", "anna", "anna", relay.Forbidden},
		{"shop", "bob", "anna", "anna", ""},
		{"shop", "bob", "anna", "anna", ""}, // the answer was lost
	} {
		r, err := relay.Revocation{User: c.user, Admin: c.admin}.Signed(c.site, keys[c.signer])
		if err != nil {
			t.Fatal(err)
		}
		r.User = "bob"
		err = Revoke(t.Context(), s, "shop", r)
		left, _ := usersWithKeys(t.Context(), s, "bob")
		if relay.ReasonOf(err) != c.want || (len(left) == 0) != (c.want == "") {
			t.Errorf("%+v: %v, and %d users bob are left", c, err, len(left))
		}
	}
}
