package sops

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/sops/sopstest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// inShop is a cluster whose Secrets belong to the namespace shop, and lack it in their names, as in release 0.2.
type inShop struct{ secrets }

func (s inShop) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	o, err := s.secrets.Get(ctx, key)
	if err == nil {
		o.Meta().Annotate(v1.AnnotationKubernetes, "shop")
	}
	return o, err
}

func (inShop) ListRaw(context.Context, ...string) ([]store.RawObject, store.Revision, error) {
	return nil, 0, nil
}

func TestNodeKeepsMisreadValueUnderEarlierName(t *testing.T) {
	key := sopstest.NewKey(t)
	cluster := inShop{storeWith(key).(secrets)}
	cluster.byName["db"] = meta.Secret{Plain: v1.NewContent(v1.Values{"A": []byte("hunter2 # May")}).Encode()}
	_, err := load(WithSecret(t.Context(), cluster, "site", ""), map[string]string{
		"kustomization.yaml": "resources: [a.yaml]\nvalues: [a.env]",
		"a.env":              key.Encrypt(t, "a.env", "A=hunter2 # May"),
		"a.yaml":             "apiVersion: v1\nkind: Secret\nmetadata: {name: db, namespace: shop}\nstringData: {A: '${A}'}",
	})
	wantError(t, err, "Secret/db: the encrypted A would change")
}

// clearText seals nothing.
type clearText struct{}

func (clearText) Seal(plain, _ []byte) (string, error) { return "x" + string(plain), nil }

func (clearText) Open(sealed string, _ []byte) ([]byte, error) { return []byte(sealed[1:]), nil }

func TestCorrectionIsAnnouncedFirst(t *testing.T) {
	type files = map[string]string
	key := sopstest.NewKey(t)
	env := func(lines string) files {
		all := composeWith("env_file: a.env")
		all["a.env"] = key.Encrypt(t, "a.env", lines)
		return all
	}
	web := func(namespace string) string {
		return "---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web" + namespace + "}\n" +
			"spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: " +
			"{containers: [{name: c, image: web}], initContainers: [{name: i, image: i}]}}}\n"
	}
	overlay := func(text string) files {
		return files{"kustomization.yaml": "resources: [base]\n" + text,
			"base/a.yaml": web("") + web(", namespace: prod"),
			"base/kustomization.yaml": "resources: [a.yaml]\nsecretGenerator: " +
				"[{name: db, namespace: prod, literals: [H=live]}, {name: db, namespace: test, literals: [H=copy]}]"}
	}
	merge := func(namespace string) string {
		return "secretGenerator: [{name: db, namespace: " + namespace + ", behavior: merge, literals: [H=hunter2]}]\n"
	}
	patch := func(target, text string) files {
		return overlay("patches: [{target: {kind: Deployment" + target + "}, patch: '" + text + "'}]")
	}
	const (
		accept = "metadata: {annotations: {warren.io/rules: kustomize}}"
		image  = "images: [{name: web, newTag: '2'}]"
		scale  = "- {op: add, path: /spec/replicas, value: 3}"
		last   = "- {op: add, path: /spec/template/spec/initContainers/-, value: {name: j, image: j}}"
		first  = "{kind: Deployment, metadata: {name: web}, " +
			"spec: {template: {spec: {initContainers: [{name: j, image: j}]}}}}"
		refused = -1
	)
	for _, c := range []struct {
		what       string
		site, next files  // site spells out what 0.2.1 has made of next
		field      string // that a node refuses to change
		changes    int    // by a client
	}{
		{"password", env("A='hunter2 # May'"), env("A=hunter2 # May"), "encrypted A", 0},
		{"another misread line", env("A='hunter2 # May'"), env("A=hunter2 # May\nB=b # c"), "encrypted A", refused},
		{"corrected password", env("A=hunter2"), env("A=hunter2 # May"), "", 0},
		{"generator", overlay(merge("prod")), overlay(merge("test")), "kustomized H", 0},
		{"generator and release", overlay(merge("prod")), overlay(merge("test") + image), "kustomized H", 2},
		{"accepted generator", overlay(merge("prod")), overlay(merge("test") + accept), "", 2},
		{"new generator", overlay(""), overlay(merge("test")), "", 1},
		{"target", patch("", scale), patch(", namespace: prod", scale), "kustomized spec.replicas", 0},
		{"order", patch("", last), patch("", first), "kustomized spec.initContainers", 0},
		{"new init container", overlay(""), patch("", first), "", 2},
	} {
		t.Run(c.what, func(t *testing.T) {
			site := store.Encrypt(memstore.New(), clearText{})
			api := store.Redact(store.Admit(site, v1.Kinds, time.Now), v1.Kinds)
			apply := func(all files) (changes int, messages string) {
				d := NewDecrypter(keysOf(key))
				d.CompareWith(func() (store.Store, error) { return api, nil })
				r, err := load(d, all)
				if err != nil {
					return refused, err.Error()
				}
				plan, err := manifest.Apply(t.Context(), api, r.Objects(), manifest.Options{})
				if err != nil {
					t.Fatal(err)
				}
				return plan.Changes(), fmt.Sprint(r.Warnings)
			}
			if changes, messages := apply(c.site); changes == refused {
				t.Fatal(messages)
			}
			node := WithSecret(t.Context(), site, "", "")
			node.keys = keysOf(key)
			if _, err := load(node, c.next); c.field != "" {
				wantError(t, err, c.field+" would change")
			} else if err != nil {
				t.Error(err)
			}
			changes, messages := apply(c.next)
			if changes != c.changes || !strings.Contains(messages, c.field) || strings.Contains(messages, "hunter2") {
				t.Errorf("%d changes and %s, want %d and %q", changes, messages, c.changes, c.field)
			}
		})
	}
}
