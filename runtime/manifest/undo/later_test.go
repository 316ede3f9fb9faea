package undo

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

func TestLeaveOut(t *testing.T) {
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
	failed, faulty := Index(edited()), []meta.Key{serviceKey("db")}
	for _, c := range []struct{ name, from, to, want string }{
		{"another key of its Secret", "beta", "gamma", "service/db"},
		{"another service", "sign:1", "sign:2", "service/db"},
		{"a setting of a dependant", `"till:1"`, `"till:1", args: [a]`, "service/db"},
		{"a program that depends on it", "till:1", "till:2", "service/db service/till"},
		{"a renamed dependant", "name: till", "name: pos", "service/db service/pos service/till"},
		{"its own key", "alpha", "gamma", ""},
		{"its image", "db:2", "db:3", ""},
		{"a revert", "db:2", "db:1", ""},
	} {
		in := Input{Good: Index(edited("db:2", "db:1")), Failed: failed, Wanted: Index(edited(c.from, c.to)), Faulty: faulty}
		got := ""
		if plan, ok := LeaveOut(in); ok {
			got = strings.Join(Diff(plan.Objects, in.Wanted), " ")
		}
		if got != c.want {
			t.Errorf("%s: left out = %q, want %q", c.name, got, c.want)
		}
	}
	plan := New(Input{Good: Index(edited("beta", "gamma")), Failed: failed, Wanted: failed})
	got := plan.UndoneCredentials(failed, func(_, _ v1.Env) []string { return nil })
	if !slices.Equal(got, []string{"secret/logins"}) {
		t.Errorf("undone credentials = %q, want the Secret", got)
	}
}

func TestGuestIsLeftOutWithItsNetwork(t *testing.T) {
	site := func(owner, arg string) Objects {
		app := meta.New[v1.Service]("app")
		app.Spec.NetworkOf, app.Spec.Args = owner, []string{arg}
		return Index([]meta.Object{app, meta.New[v1.Service](owner)})
	}
	in := Input{Good: site("vpn", "a"), Failed: site("tunnel", "a"), Wanted: site("tunnel", "b")}
	in.Faulty = []meta.Key{serviceKey("tunnel")}
	if plan, _ := LeaveOut(in); len(Diff(in.Good, plan.Objects)) > 0 {
		t.Errorf("steps = %v, although the edited service needs the tunnel", plan.Steps)
	}
}
