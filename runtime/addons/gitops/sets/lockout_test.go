package sets

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

func TestRevisionKeepsAnAdministratorOfTheRelay(t *testing.T) {
	user := func(name string, role v1.Role, digit string) meta.Object {
		u := meta.New[v1.User](name)
		u.Spec = v1.UserSpec{Role: role, Key: strings.Repeat(digit, 64)}
		return u
	}
	type objects = []meta.Object
	relay, bob, demoted := meta.New[v1.Relay](v1.RelayName), user("bob", v1.RoleAdmin, "b"), user("anna", v1.RoleViewer, "")
	labeled := user("anna", v1.RoleAdmin, "")
	labeled.Meta().Labels = map[string]string{"team": "it"}
	for name, x := range map[string]struct {
		stored, revision objects
		force, refused   bool
	}{
		"the last one":    {stored: objects{relay}, revision: objects{demoted}, refused: true},
		"forced":          {stored: objects{relay}, revision: objects{demoted}, force: true},
		"no relay":        {revision: objects{demoted}},
		"another remains": {stored: objects{relay, bob}, revision: objects{demoted}},
		"another comes":   {stored: objects{relay}, revision: objects{demoted, bob}},
		"a new key":       {stored: objects{relay}, revision: objects{user("anna", v1.RoleAdmin, "c")}},
		"the key is kept": {stored: objects{relay}, revision: objects{labeled}},
		"another is promoted": {stored: objects{relay, user("bob", v1.RoleViewer, "b")},
			revision: objects{demoted, user("bob", v1.RoleAdmin, "")}},
	} {
		s := newStore()
		for _, o := range append(x.stored, user("anna", v1.RoleAdmin, "a")) {
			put(t, s, o.Clone())
		}
		_, err := s.compare(t.Context(), v1.SetVersion{Force: x.force}, x.revision, manifest.Options{Set: "shop"})
		if (err != nil) != x.refused || x.refused && !strings.Contains(err.Error(), "role admin from anna") {
			t.Errorf("%s: error = %v, want refused = %v", name, err, x.refused)
		}
	}
}
