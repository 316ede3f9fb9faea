package sops

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/manifest/sops/sopstest"
	"warren.io/warren/runtime/store"
)

// secrets is a store that has only these.
type secrets struct {
	store.Store
	byName map[string]meta.Secret
}

func (s secrets) Get(_ context.Context, key meta.Key) (meta.Object, error) {
	content, ok := s.byName[key.Name]
	if !ok {
		return nil, store.ErrNotFound
	}
	o := meta.New[v1.Secret](key.Name)
	o.Spec.Content = content
	return o, nil
}

func storeWith(key sopstest.Key) store.Store {
	return secrets{byName: map[string]meta.Secret{
		"site":   {Plain: v1.NewContent(v1.Values{"old": []byte("x"), "new": []byte(key.Private)}).Encode()},
		"login":  {Plain: v1.NewContent(v1.Values{"password": []byte("hunter2")}).Encode()},
		"locked": {Locked: true},
	}}
}

func TestKeyInASecret(t *testing.T) {
	key := sopstest.NewKey(t)
	encrypted := key.Encrypt(t, "site.yaml", manifestOf("Secret", "{stringData: {a: hunter2}}"))
	with := func(name string) *Decrypter { return WithSecret(t.Context(), storeWith(key), name, "spec.decryption") }
	if _, err := read(with("site"), encrypted); err != nil {
		t.Error(err)
	}
	for name, want := range map[string]string{"": "in spec.decryption", "none": "does not exist", "login": "has no private age key"} {
		d := with(name)
		_, err := read(d, encrypted)
		if wantError(t, err, "site.yaml", want); !d.UsedKeys() {
			t.Errorf("%q: the refusal counts as final", name)
		}
	}
	if _, err := read(with("locked"), encrypted); !errors.Is(err, encryption.ErrLocked) {
		t.Errorf("a locked store is no error that passes: %v", err)
	}
	d := with("none")
	if _, err := read(d, manifestOf("Config", "{}")); err != nil || d.UsedKeys() {
		t.Errorf("plain files need the key: %v", err)
	}
}

func TestSourceKeepsItsKey(t *testing.T) {
	key := sopstest.NewKey(t)
	const source = "apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: own}\nspec: {url: https://git.example.org/a.git%s}\n"
	const secret = "apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: %s}\nspec: {stringData: {a: %q}}\n"
	for _, c := range []struct{ spec, secret, value, want string }{
		{", decryption: {secret: site}", "db", "hunter2", ""},
		{", decryption: {secret: next}", "next", sopstest.NewKey(t).Private, ""},
		{"", "db", "hunter2", "would lose its key"},
		{", decryption: {secret: typo}", "db", "hunter2", "secret typo with the key does not exist"},
		{", decryption: {secret: site}", "site", "hunter2", "secret site has no private age key"},
	} {
		r, err := load(NewDecrypter(keysOf(key)), map[string]string{"source.yaml": fmt.Sprintf(source, c.spec),
			"secret.yaml": key.Encrypt(t, "secret.yaml", fmt.Sprintf(secret, c.secret, c.value))})
		if err != nil {
			t.Fatal(err)
		}
		if err = CheckOwnKey(t.Context(), storeWith(key), meta.Key{Kind: "GitSource", Name: "own"}, "site", r); c.want != "" {
			wantError(t, err, c.want)
		} else if err != nil {
			t.Errorf("%s: %v", c.spec, err)
		}
	}
}
