package manifest

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

const secretHead = "apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: db}\nspec:\n"

// What is wrong with a secret is told without it.
func TestProblemsOfSecrets(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"  stringData: {a: *hunter2}\n", "stdin:5: is not valid YAML: a string that begins with '*' needs quotes"},
		{"  stringData: {a: !hunter2 x}\n", "stdin:5: a string that begins with '!' needs quotes"},
		{"  stringData: {a: 4242}\n", "stdin:5: Secret/db: spec.stringData.a: is not a string; write it in quotes"},
		{"  stringData: hunter2\n", "stdin:5: Secret/db: spec.stringData: is not a map; write KEY: VALUE"},
		{"  stringData: {a: '{{ .hunter2 }}', b c: ''}\n", `stdin:5: Secret/db: spec.stringData.b c: "b c" is not a valid key; use letters, digits, '-', '_' and '.', at most 253, not beginning with '..'`},
		{"  data: {a: hunter2!}\n", "stdin:5: Secret/db: spec.data.a: is not valid base64; write plain text into the field for it instead"},
	} {
		if got := problemsOf(t, secretHead+c.in); got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.in, got, c.want)
		}
	}
	warn := func(p Problem) { t.Errorf("warned: %s", p) }
	if _, err := (Reader{Stdin: strings.NewReader(secretHead + "  stringData: {a: 'x${HUNTER}'}\n"), Warn: warn}).Read("-"); err != nil {
		t.Error(err)
	}
}

type glass struct{}

func (glass) Seal(plain, _ []byte) (string, error)         { return "x" + string(plain), nil }
func (glass) Open(sealed string, _ []byte) ([]byte, error) { return []byte(sealed[1:]), nil }

// Applying a secret again changes nothing; another value shows as size and digest.
func TestApplySecrets(t *testing.T) {
	st := store.Redact(store.Admit(store.Encrypt(memstore.New(), glass{}), v1.Kinds, time.Now), v1.Kinds)
	secret := func(spec string) meta.Object {
		t.Helper()
		docs, err := Read(strings.NewReader(secretHead+spec), "-")
		if err != nil {
			t.Fatal(err)
		}
		return docs[0].Object
	}
	set := Options{Set: "s", Prune: true}
	one := secret("  stringData: {user: bob, password: hunter2}\n")
	for _, want := range []string{"+db", "=db"} {
		if got := apply(t, st, set, one); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	plan, err := Compare(t.Context(), st, []meta.Object{secret("  stringData: {user: bob, password: hunter22}\n")}, set)
	if err != nil || words(plan) != "~db" || len(plan.Steps[0].Fields) != 1 {
		t.Fatalf("%s %v", words(plan), err)
	}
	f := plan.Steps[0].Fields[0]
	if f.Path != "spec.keys[password]" || !strings.HasPrefix(f.From, "7 bytes, digest ") || !strings.HasPrefix(f.To, "8 bytes, digest ") {
		t.Errorf("%+v", f)
	}
	_, err = Compare(t.Context(), st, []meta.Object{secret("  keys: [{name: nobody}]\n")}, set)
	if err == nil || !strings.Contains(err.Error(), "nobody has no value") {
		t.Error(err)
	}
}
