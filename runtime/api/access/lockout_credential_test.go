package access

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

func TestCredentialDoesNotLockOutItsAuthor(t *testing.T) {
	job := Caller{Name: "token/ci", Role: v1.RoleAdmin, Relayed: true, Credential: "ci", author: pki.Author{Name: "anna", Key: "key"}}
	user := func(name string, role v1.Role, key string) *v1.User {
		u := meta.New[v1.User](name)
		u.Spec.Role, u.Spec.Key = role, key
		return u
	}
	for name, c := range map[string]struct {
		op      store.Op
		refused bool
	}{
		"removal":      {store.DeleteOp(user("anna", v1.RoleAdmin, "key")), true},
		"lower role":   {store.UpdateOp(user("anna", v1.RoleViewer, "key")), true},
		"other key":    {store.UpdateOp(user("anna", v1.RoleAdmin, "other")), true},
		"no change":    {store.UpdateOp(user("anna", v1.RoleAdmin, "key")), false},
		"another user": {store.DeleteOp(user("bob", v1.RoleAdmin, "key")), false},
	} {
		if err := job.CheckLockOut([]store.Op{c.op}); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
