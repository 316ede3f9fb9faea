package access

import (
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// CheckLockOut refuses a commit by which an administrator closes the way through a relay that it has come by.
// Other administrators do not count, since a site cannot know whether the relay still lets them in.
func (c Caller) CheckLockOut(ops []store.Op) error {
	if !c.Relayed || c.Role != v1.RoleAdmin {
		return nil
	}
	for _, op := range ops {
		if what, hint := c.lockOut(op); what != "" {
			return fmt.Errorf("%w: this would %s, and undoing that may need somebody on site\ntry: %s",
				store.ErrForbidden, what, hint)
		}
	}
	return nil
}

// lockOut returns how an operation locks the caller out, or "", and what to do instead.
func (c Caller) lockOut(op store.Op) (what, hint string) {
	const ask = "ask another administrator"
	isRelay := op.Key == meta.Key{Kind: v1.RelayKind.Name, Name: v1.RelayName}
	self := c.author // a credential ends with its author, so that user counts as its own
	if c.User {
		self.Name = c.Name
	}
	isSelf := (c.User || self.Key != "") && op.Key == meta.Key{Kind: v1.UserKind.Name, Name: self.Name}
	u, _ := op.Object.(*v1.User)
	switch {
	case isRelay && op.Verb == store.Delete:
		return "disconnect the site from the relay", "if you mean it: warrenctl delete relay/warren --yes"
	case isSelf && op.Verb == store.Delete:
		return "remove your own user", fmt.Sprintf("%s; if you mean it: warrenctl user rm %s --yes", ask, self.Name)
	case c.losesGroupRole(op):
		return "take the role admin from your groups", ask + "; if you mean it: warrenctl cluster set or unset with --yes"
	case !isSelf || u == nil:
	case u.Spec.Role.IsUserRole() && u.Spec.Role != v1.RoleAdmin:
		return "take the role admin from you",
			fmt.Sprintf("%s; if you mean it: warrenctl user set-role %s %s --yes", ask, self.Name, u.Spec.Role)
	case u.Spec.Key != "" && u.Spec.Key != c.userKey():
		return "replace your own key", ask
	}
	return "", ""
}

// losesGroupRole reports whether an operation writes a Cluster in which the caller's single sign-on is not an admin's.
// A shorter session does not count, since the caller can log in again.
func (c Caller) losesGroupRole(op store.Op) bool {
	cluster, ok := op.Object.(*v1.Cluster)
	if !ok || c.session == nil {
		return false
	}
	u := meta.New[v1.User](c.Name)
	u.Spec.Role, u.Status.SignOn = v1.RoleSignOn, c.session
	u = cluster.Spec.SingleSignOn.Resolve(u, c.session.Issued)
	return u == nil || u.Spec.Role != v1.RoleAdmin
}

// userKey returns the key of the caller, or of the author of its credential.
func (c Caller) userKey() string {
	if c.User {
		return pki.KeyFingerprint(c.Cert)
	}
	return c.author.Key
}
