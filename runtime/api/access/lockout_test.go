package access

import (
	"crypto/x509"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

func TestLockOut(t *testing.T) {
	anna := Caller{Name: "anna", Role: v1.RoleAdmin, User: true, Cert: &x509.Certificate{}}
	relay := meta.New[v1.Relay](v1.RelayName)
	put := func(name string, role v1.Role, key string) store.Op {
		u := meta.New[v1.User](name)
		u.Spec = v1.UserSpec{Role: role, Key: key}
		return store.UpdateOp(u)
	}
	for name, c := range map[string]struct {
		op       store.Op
		locksOut bool
	}{
		"delete the relay": {store.DeleteOp(relay), true},
		"move the relay":   {store.UpdateOp(relay), false},
		"remove herself":   {store.DeleteOp(meta.New[v1.User]("anna")), true},
		"remove another":   {store.DeleteOp(meta.New[v1.User]("bob")), false},
		"demote herself":   {put("anna", v1.RoleOperator, ""), true},
		"demote another":   {put("bob", v1.RoleViewer, ""), false},
		"replace her key":  {put("anna", v1.RoleAdmin, "other"), true},
		"repeat her key":   {put("anna", v1.RoleAdmin, pki.KeyFingerprint(anna.Cert)), false},
		"omit her key":     {put("anna", v1.RoleAdmin, ""), false},
	} {
		for _, anna.Relayed = range []bool{false, true} {
			err := anna.CheckLockOut([]store.Op{put("carl", v1.RoleAdmin, ""), c.op})
			if want := c.locksOut && anna.Relayed; (err != nil) != want {
				t.Errorf("%s, relayed %t: %v", name, anna.Relayed, err)
			}
		}
	}
}

func TestLockOutOfASingleSignOn(t *testing.T) {
	issued := time.Now().Add(-time.Hour)
	session := &v1.SignOnSession{Issuer: "a", Groups: []string{"it", "ops"}, Issued: issued, Expires: issued.Add(8 * time.Hour)}
	roles := func(group string, role v1.Role) []v1.GroupRole { return []v1.GroupRole{{Group: group, Role: role}} }
	admins := roles("it", v1.RoleAdmin)
	for name, c := range map[string]struct {
		provider *v1.SingleSignOn
		locksOut bool
	}{
		"no change":         {&v1.SingleSignOn{Issuer: "a", Groups: admins}, false},
		"her other group":   {&v1.SingleSignOn{Issuer: "a", Groups: roles("ops", v1.RoleAdmin)}, false},
		"a shorter session": {&v1.SingleSignOn{Issuer: "a", Groups: admins, Session: meta.Duration(time.Minute)}, false},
		"a lower role":      {&v1.SingleSignOn{Issuer: "a", Groups: roles("it", v1.RoleOperator)}, true},
		"a group of others": {&v1.SingleSignOn{Issuer: "a", Groups: roles("board", v1.RoleAdmin)}, true},
		"another provider":  {&v1.SingleSignOn{Issuer: "b", Groups: admins}, true},
		"another client":    {&v1.SingleSignOn{Issuer: "a", ClientID: "other", Groups: admins}, true},
		"no single sign-on": {nil, true},
	} {
		cluster := meta.New[v1.Cluster](v1.ClusterName)
		cluster.Spec.SingleSignOn = c.provider
		for _, ida := range []Caller{{Relayed: true, session: session}, {Relayed: true}, {session: session}} {
			ida.Name, ida.Role, ida.User = "ida", v1.RoleAdmin, true
			err := ida.CheckLockOut([]store.Op{store.UpdateOp(cluster)})
			if want := c.locksOut && ida.Relayed && ida.session != nil; (err != nil) != want {
				t.Errorf("%s, relayed %t, signed on %t: %v", name, ida.Relayed, ida.session != nil, err)
			}
		}
	}
}
