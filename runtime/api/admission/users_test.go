package admission

import (
	"context"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// tom returns a user with rights such as "operator" or "technician:till".
func tom(rights string) *v1.User {
	u := meta.New[v1.User]("tom")
	role, project, _ := strings.Cut(rights, ":")
	u.Spec = v1.UserSpec{Role: v1.Role(role), Project: project}
	return u
}

func guarded(mem store.Store) Guard {
	return Guard{Store: store.Admit(mem, v1.Kinds, time.Now), IsManager: func(string) bool { return false },
		OpenSecrets: func(context.Context, meta.Object) error { return nil }}
}

func putUser(t *testing.T, mem store.Store, u *v1.User) error {
	_, err := guarded(mem).Commit(t.Context(), store.Op{Verb: store.Put, Key: u.Key(), Object: u, Guard: store.Any})
	return err
}

func TestOnlyANamedProjectLiftsALimit(t *testing.T) {
	keys := t.TempDir()
	ways := map[string]func(*testing.T, store.Store, *v1.User) error{
		"put": putUser,
		"apply": func(t *testing.T, mem store.Store, u *v1.User) error {
			_, err := manifest.Apply(t.Context(), guarded(mem), []meta.Object{u}, manifest.Options{})
			return err
		},
		"login": func(t *testing.T, mem store.Store, u *v1.User) error {
			issuer, err := pki.OpenIssuer(keys, mem, time.Now)
			if err != nil {
				return err
			}
			text, _, err := issuer.CreateTokenFor(t.Context(), v1.TokenSpec{User: "tom", Role: u.Spec.Role, Project: u.Spec.Project, Uses: 1}, time.Hour)
			if err != nil {
				return err
			}
			request, err := pki.NewJoinRequest("tom", "")
			if err != nil {
				return err
			}
			csr, err := request.CSR()
			if err == nil {
				_, _, err = issuer.Login(t.Context(), text, "tom", csr)
			}
			return err
		},
	}
	for steps, want := range map[string]string{
		"technician:till technician":                                "till",
		"technician:till operator technician":                       "till",
		"technician:till viewer admin admin technician":             "till",
		"technician:till operator technician:office":                "office",
		"technician:till operator technician:*":                     "*",
		"technician:till operator technician:* operator technician": "*",
		"operator technician":                                       "*",
		"technician:till operator":                                  "",
		"operator operator:shop,blog viewer":                        "shop,blog",
		"operator operator:shop admin operator":                     "shop",
		"operator operator:shop technician":                         "shop",
		"operator operator:shop technician:* operator":              "shop",
		"operator operator:shop admin viewer:* operator":            "",
		"operator operator:shop operator:* admin technician":        "*",
	} {
		for name, write := range ways {
			all := strings.Fields(steps)
			mem := memstore.New(tom(all[0]))
			for _, rights := range all[1:] {
				if err := write(t, mem, tom(rights)); err != nil {
					t.Fatalf("%s by %s: %v", steps, name, err)
				}
			}
			o, err := mem.Get(t.Context(), tom("").Key())
			if err != nil {
				t.Fatal(err)
			}
			if got := o.(*v1.User).Spec; got.Project != want || got.Role != got.Role.Unlimited().LimitedTo(want) {
				t.Errorf("%s by %s: %v, %v; want the project %s", steps, name, o, err, want)
			}
		}
	}
}

func TestNoTokenBringsBackLostRights(t *testing.T) {
	const removed = ""
	for _, tc := range []struct {
		from, to, token string
		stays           bool
	}{
		{"viewer", removed, "viewer", false},
		{"admin", "operator", "admin", false},
		{"admin", "operator", "viewer", true},
		{"viewer", "technician:till", "viewer", false},
		{"technician:*", "technician:till", "technician:*", false},
		{"technician:*", "technician:till", "technician", true},
		{"operator", "operator:shop", "operator", false},
		{"project-operator:shop,blog", "operator:shop", "project-operator:blog", false},
		{"project-operator:shop,blog", "operator:shop", "project-viewer:shop", true},
		{"project-operator:shop", "viewer", "project-operator:shop", false},
		{"viewer", "operator", "admin", true},
		{"viewer", "viewer", "admin", true},
	} {
		own, others := meta.New[v1.Token]("own"), meta.New[v1.Token]("others")
		own.Spec = v1.TokenSpec{User: "tom", Role: tom(tc.token).Spec.Role, Project: tom(tc.token).Spec.Project, Uses: 1}
		others.Spec = v1.TokenSpec{Role: v1.RoleAdmin, Uses: 1}
		mem := memstore.New(tom(tc.from), own, others)
		var err error
		if tc.to == removed {
			_, err = guarded(mem).Commit(t.Context(), store.Op{Verb: store.Delete, Key: tom("").Key(), Guard: store.Any})
		} else {
			err = putUser(t, mem, tom(tc.to))
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := mem.Get(t.Context(), own.Key()); (err == nil) != tc.stays {
			t.Errorf("%+v: %v", tc, err)
		}
		if _, err := mem.Get(t.Context(), others.Key()); err != nil {
			t.Errorf("%+v: a token that names nobody: %v", tc, err)
		}
	}
}
