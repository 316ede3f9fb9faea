package sops

import (
	"context"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/sops/sopstest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// inShop is a cluster whose Secrets belong to the namespace shop, and lack it in their names.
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
	_, err := loadAt(cluster, WithSecret(t.Context(), cluster, "site", ""), map[string]string{
		"kustomization.yaml": "resources: [a.yaml]\nvalues: [a.env]",
		"a.env":              key.Encrypt(t, "a.env", "A=hunter2 # May"),
		"a.yaml":             "apiVersion: v1\nkind: Secret\nmetadata: {name: db, namespace: shop}\nstringData: {A: '${A}'}",
	})
	wantError(t, err, "Secret/db: A would change")
}

// clearText seals nothing.
type clearText struct{}

func (clearText) Seal(plain, _ []byte) (string, error) { return "x" + string(plain), nil }

func (clearText) Open(sealed string, _ []byte) ([]byte, error) { return []byte(sealed[1:]), nil }

func TestMisreadValueIsNotCorrectedUnasked(t *testing.T) {
	type files = map[string]string
	key := sopstest.NewKey(t)
	env := func(lines string) files {
		all := composeWith("env_file: a.env")
		all["a.env"] = key.Encrypt(t, "a.env", lines)
		return all
	}
	overlay := func(text string) files {
		return files{"kustomization.yaml": "resources: [base]\n" + text,
			"base/a.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}",
			"base/kustomization.yaml": "resources: [a.yaml]\nsecretGenerator: " +
				"[{name: db, namespace: prod, literals: [H=live]}, {name: db, namespace: test, literals: [H=copy]}]"}
	}
	merge := func(namespace string) string {
		return "secretGenerator: [{name: db, namespace: " + namespace + ", behavior: merge, literals: [H=hunter2]}]\n"
	}
	asConfigs := func(all files) files {
		for name, text := range all {
			all[name] = strings.ReplaceAll(text, "secretGenerator", "configMapGenerator")
		}
		return all
	}
	// Of the two pods, db has no namespace.
	patched := func(target, more string) files {
		pod := func(metadata string) string {
			return "{apiVersion: v1, kind: Pod, metadata: {" + metadata + "}, " +
				"spec: {containers: [{name: a, image: a, env: [{name: P, value: base}]}]}}"
		}
		return files{"db.yaml": pod("name: db"), "web.yaml": pod("name: web, namespace: prod"),
			"patch.yaml": "[{op: replace, path: /spec/containers/0/env/0/value, value: hunter2}]",
			"kustomization.yaml": "resources: [db.yaml, web.yaml]\n" +
				"patches: [{path: patch.yaml, target: " + target + "}]\n" + more}
	}
	const anywhere, inProd, web = "{kind: Pod}", "{kind: Pod, namespace: prod}", "{kind: Pod, name: web}"
	generated := func(target string) files {
		return files{"a.yaml": "{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {P: YQ==}}",
			"patch.yaml": "[{op: replace, path: /data/P, value: Yg==}]",
			"kustomization.yaml": "resources: [a.yaml]\nsecretGenerator: [{name: db, literals: [P=a]}]\n" +
				"patches: [{path: patch.yaml, target: " + target + "}]"}
	}
	const accept = "metadata: {annotations: {warren.io/rules: kustomize}}"
	for _, c := range []struct {
		what       string
		site, next files  // site spells out what 0.2.1 has made of next
		refusal    string // by a node and by a client
		changes    int
	}{
		{"password", env("A='hunter2 # May'"), env("A=hunter2 # May"), "A would change", 0},
		{"beside another line", env("A='hunter2 # May'"), env("A=hunter2 # May\nB=b # c"), ": A would change", 0},
		{"password is kept", env("A='hunter2$$a'"), env("A='hunter2$$a' # May"), "", 0},
		{"corrected password", env("A=hunter2"), env("A=hunter2 # May"), "", 0},
		{"new password", env("A=hunter2"), env("A=hunter3 # May"), "", 1},
		{"generator", overlay(merge("prod")), overlay(merge("test")), "Secret/prod-db: H would change", 0},
		{"accepted generator", overlay(merge("prod")), overlay(merge("test") + accept), "", 2},
		{"generated ConfigMap", asConfigs(overlay(merge("prod"))), asConfigs(overlay(merge("test"))),
			"prod-db: H would change", 0},
		{"patch", patched(anywhere, ""), patched(inProd, ""), "Service/db: P would change", 0},
		{"accepted patch", patched(anywhere, ""), patched(inProd, accept), "", 1},
		{"patch that was read correctly", patched(web, ""), patched(inProd, ""), "", 0},
		{"patch of a generator", generated("{kind: Secret, name: a}"), generated("{kind: Secret}"),
			"Secret/db: P would change", 0},
		{"new generator", overlay(""), overlay(merge("test")), "", 1},
	} {
		t.Run(c.what, func(t *testing.T) {
			site := store.Encrypt(memstore.New(), clearText{})
			api := store.Redact(store.Admit(site, v1.Kinds, time.Now), v1.Kinds)
			apply := func(all files) (manifest.Plan, error) {
				r, err := loadAt(api, NewDecrypter(keysOf(key)), all)
				if err != nil {
					return manifest.Plan{}, err
				}
				return manifest.Apply(t.Context(), api, r.Objects(), manifest.Options{})
			}
			if _, err := apply(c.site); err != nil {
				t.Fatal(err)
			}
			node := WithSecret(t.Context(), site, "", "")
			node.keys = keysOf(key)
			_, ofNode := loadAt(site, node, c.next)
			plan, ofClient := apply(c.next)
			for _, err := range []error{ofNode, ofClient} {
				if c.refusal != "" {
					wantError(t, err, c.refusal)
				} else if err != nil {
					t.Error(err)
				}
			}
			if plan.Changes() != c.changes {
				t.Errorf("%d changes, want %d", plan.Changes(), c.changes)
			}
		})
	}
}
