package pki

import v1 "warren.io/warren/apis/v1"

// forRole returns the token as it is hashed. The stored hash of a technician's token includes the role, and so does that
// of a limited one.
func (t Token) forRole(role v1.Role) Token {
	if role == v1.RoleTechnician || role.IsLimited() {
		t.Secret += "." + string(role) // a parsed secret has no dot
	}
	return t
}
