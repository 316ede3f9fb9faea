package sets

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

func TestHeldBack(t *testing.T) {
	const stack = `{apiVersion: warren.io/v1, kind: Secret, metadata: {name: logins}, spec: {stringData: {db: alpha, till: beta}}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: db}, spec: {image: "db:2", mounts: [{secret: logins, key: db, path: /a}]}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: till}, spec: {image: "till:1", dependsOn: [{service: db}]}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: sign}, spec: {image: "sign:1"}}`
	edited := func(pairs ...string) []meta.Object {
		text := "---\n" + strings.NewReplacer(pairs...).Replace(stack)
		docs, err := manifest.Reader{}.Parse(manifest.Text{Name: "stack.yaml", Data: []byte(text)})
		if err != nil {
			t.Fatal(err)
		}
		return manifest.Objects(docs)
	}
	db := meta.Key{Kind: "Service", Name: "db"}
	for _, c := range []struct {
		name, from, to string
		held           bool
	}{
		{"another key of its Secret", "beta", "gamma", true},
		{"another service", "sign:1", "sign:2", true},
		{"its own key", "alpha", "gamma", false},
		{"its image", "db:2", "db:3", false},
		{"a revert", "db:2", "db:1", false},
		{"a program that depends on it", "till:1", "till:2", false},
	} {
		h := history{failed: byKey(edited()), running: byKey(edited("db:2", "db:1")), wanted: byKey(edited(c.from, c.to))}
		if got := h.heldBack(db, meta.Key{}); got[db] != c.held || len(got) > 1 {
			t.Errorf("%s: held back = %v, want db: %t", c.name, got, c.held)
		}
	}
	if got := undoneCredentials(edited("beta", "gamma"), edited()); !slices.Equal(got, []string{"secret/logins"}) {
		t.Errorf("undone credentials = %q, want the Secret", got)
	}
}

func TestOwnerOfNeededNetworkIsNotHeldBack(t *testing.T) {
	site := func(owner, arg string) map[meta.Key]meta.Object {
		app := meta.New[v1.Service]("app")
		app.Spec.NetworkOf, app.Spec.Args = owner, []string{arg}
		return byKey([]meta.Object{app, meta.New[v1.Service](owner)})
	}
	h := history{failed: site("tunnel", "a"), running: site("vpn", "a"), wanted: site("tunnel", "b")}
	if held := h.heldBack(meta.Key{Kind: "Service", Name: "tunnel"}, meta.Key{}); len(held) > 0 {
		t.Errorf("held back = %v, although the edited service needs the tunnel", held)
	}
}
