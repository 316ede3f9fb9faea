package loader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// privateEnv has a password with what shells, nodes and the rule against unfilled variables would act on.
const privateEnv = "PW='hunter2$$x$(A)${B}'\nFLAGS=--a hunter2\nTAG=7\nPORT=8080\nN=2\nEMPTY=\n"

func loadPrivate(t *testing.T, o Options, files map[string]string) *Result {
	t.Helper()
	tree := fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
	}
	o.FS, o.Name = tree, "shop"
	r, err := Read(t.Context(), o, ".")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// seenByPrograms returns all that the programs of some objects get from their nodes.
func seenByPrograms(objects []meta.Object) (all []string) {
	values := map[meta.Key]map[string]string{}
	for _, o := range objects {
		values[o.Key()] = map[string]string{}
		switch o := o.(type) {
		case *v1.Config:
			values[o.Key()] = o.Spec.Data
		case *v1.Secret:
			for key, data := range o.Spec.Data.Values {
				values[o.Key()][key] = string(data)
			}
			for key, text := range o.Spec.StringData.Values {
				values[o.Key()][key] = text
			}
		}
	}
	for _, o := range objects {
		if t := v1.TemplateOf(o); t != nil {
			all = append(all, fmt.Sprint(o.Key(), t.Image))
			all = append(all, seenInTemplate(t, values)...)
		}
	}
	return all
}

func seenInTemplate(t *v1.TaskTemplate, values map[meta.Key]map[string]string) (all []string) {
	for _, c := range containersOf(t) {
		env := map[string]string{}
		expand := func(text string) string {
			if !*c.expands {
				return text
			}
			return v1.ExpandEnv(text, func(name string) (value string, ok bool) { value, ok = env[name]; return value, ok })
		}
		for _, v := range *c.env {
			env[v.Name] = cmp.Or(values[meta.Key{Kind: "Secret", Name: v.Secret}][v.Key], expand(v.Value))
			if v1.PrivateWord("$("+v.Name+")") == "" {
				all = append(all, v.Name+"="+env[v.Name])
			}
		}
		for _, word := range slices.Concat(*c.command, *c.args) {
			all = append(all, expand(word))
		}
		for _, check := range t.ExecChecks() {
			for i := 0; check != nil && c.name == "" && i < len(check.Command); i++ {
				all = append(all, cmp.Or(env[v1.PrivateWord(check.Command[i])], check.Command[i]))
			}
		}
	}
	for m := range t.AllMounts() {
		source, _ := m.Source()
		all = append(all, fmt.Sprint(m.Target(), m.Key, values[source]))
	}
	return all
}

func seenByViewers(t *testing.T, objects []meta.Object) (all string) {
	t.Helper()
	for _, o := range objects {
		o = o.Clone()
		o.SetDefaults()
		var wrong meta.Problems
		if o.Validate(&wrong); wrong.Err() != nil {
			t.Errorf("%s: %v", o.Key(), wrong.Err())
		}
		if s, ok := o.(*v1.Secret); ok {
			s.Spec.Redact()
		}
		text, err := meta.Encode(o)
		if err != nil {
			t.Fatal(err)
		}
		all += string(text) + "\n"
	}
	return all
}

func TestHideValues(t *testing.T) {
	const warren = "apiVersion: warren.io/v1\nmetadata: {name: web}\n"
	for name, c := range map[string]struct {
		options Options
		files   map[string]string
		shown   []string
	}{
		"Compose": {files: map[string]string{"web.env": "FILE=hunter2\nA:B=hunter2\nPATH=/opt\nAT=hunter2@{{.Node.Name}}\n", "compose.yaml": `
x-common: &common {URL: "postgres://u:${PW}@db", LEVEL: debug, SAME: 7, PRICE: "$$5 $$(A)", NONE: "${EMPTY}", D: "${X:-usual}", PW: }
services:
  web:
    image: app:${TAG}
    ports: ["${PORT}:80"]
    deploy: {replicas: "${N}"}
    env_file: web.env
    environment: *common
    entrypoint: [run, "--password=${PW}", "$$$$ $$(LEVEL)"]
    command: serve ${FLAGS} --quiet
    healthcheck: {test: [CMD, ping, -a, "${PW}"], retries: "${N}"}
    pre_stop: [{command: "bye ${TAG}hunter${N}"}]
    configs: [inline, whole, plain]
  db: {image: db, environment: [PW, "B=${PW}", C=PW], healthcheck: {test: "ping ${PW}"}}
configs: {inline: {content: "password: ${PW}"}, whole: {environment: PW}, plain: {content: welcome}}`},
			shown: []string{"app:7", "8080", `"replicas":2`, "debug", `"SAME","value":"7"`, "usual", "/opt", "serve", "--quiet", "ping", "welcome",
				`"C","value":"PW"`, "{{.Node.Name}}"}},
		"include and extends": {files: map[string]string{"part/.env": "OWN=hunter2\n",
			"compose.yaml":      "include: [part/compose.yaml]\nservices: {web: {extends: {file: part/base.yaml, service: base}}}",
			"part/base.yaml":    "services: {base: {image: web, environment: {A: '${PW}', B: written}}}",
			"part/compose.yaml": "services: {db: {image: db, environment: [OWN, 'A=${OWN}', B=$$too], command: 'run ${OWN}'}}"},
			shown: []string{"written", "$too", "run"}},
		"Warren's manifests": {options: Options{EnvFiles: []string{".env"}, Values: map[string]string{"SITE": "north"}, PublicValues: true},
			files: map[string]string{"web.yaml": warren + `kind: Service
spec:
  image: app:${TAG}
  replicas: ${N}
  env: {A: "x${PW}", B: "${SITE}", C: written}
  args: ["${PW}"]
  mounts: [{config: web, path: /etc/web}]
  sidecars: [{name: side, expandEnv: true, env: {A: a, B: "$(A)hunter${N}"}, command: [run, "$(B)hunter${N}$$"]}]
---
` + warren + "kind: Config\nspec: {data: {conf: 'a ${PW}'}}\n---\n" + warren + "kind: Job\nspec: {image: job, env: {A: '${PW}'}}"},
			shown: []string{"app:7", `"replicas":2`, "north", "written", "0444"}},
		"Kubernetes": {options: Options{EnvFiles: []string{".env"}}, files: map[string]string{"web.yaml": `
{apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {A: "${PW}", B: written}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: ${N}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - {name: web, image: "app:${TAG}", envFrom: [{configMapRef: {name: web}}], env: [{name: C, value: "${FLAGS}"}], args: [run, $(C)]}`},
			shown: []string{"app:7", `"replicas":2`, "written", "run"}},
	} {
		t.Run(name, func(t *testing.T) {
			c.files[".env"] = privateEnv
			r := loadPrivate(t, c.options, c.files)
			want := seenByPrograms(r.Objects())
			if err := r.HideValues(t.Context(), Site{}); err != nil {
				t.Fatal(err)
			}
			if got := seenByPrograms(r.Objects()); !slices.Equal(got, want) {
				t.Errorf("programs get\n%q, but got\n%q", got, want)
			}
			seen := seenByViewers(t, r.Objects())
			if strings.Contains(seen, "hunter2") || slices.ContainsFunc(c.shown, func(s string) bool { return !strings.Contains(seen, s) }) {
				t.Errorf("viewers should see no password, and all of %q:\n%s", c.shown, seen)
			}
		})
	}
}

func TestHideValuesKeepsWhatRuns(t *testing.T) {
	const warren = "apiVersion: warren.io/v1\nmetadata: {name: web}\n"
	const config = warren + "kind: Config\nspec: {data: {conf: '${PW}'}}\n---\n"
	const user = warren + "kind: Service\nspec: {image: web, mounts: [{config: web, path: /etc/web}]}"
	other, old := meta.New[v1.Service]("other"), meta.New[v1.Node]("old")
	other.Spec.Mounts, old.Status.Version = []v1.Mount{{Config: "web", Path: "/etc/web"}}, "0.2.6+1a2b3c4d"
	for name, c := range map[string]struct {
		text                  string
		stored                []meta.Object
		isStored, isSubmitted bool
	}{
		"a job that has run":   {text: warren + "kind: Job\nspec: {image: job, env: {A: '${PW}'}}", isStored: true},
		"a kiosk at its start": {text: config + strings.Replace(user, "image:", "env: {A: '${PW}'}, image:", 1), isSubmitted: true},
		"a Config of others":   {text: config + user, stored: []meta.Object{other}},
		"a Config by itself":   {text: config},
		"an older node": {text: warren + "kind: Service\nspec: {image: web, args: ['${PW}'], readiness: {exec: {command: ['${PW}']}}}",
			stored: []meta.Object{old}},
	} {
		t.Run(name, func(t *testing.T) {
			load := func() *Result {
				return loadPrivate(t, Options{Values: map[string]string{"PW": "hunter2"}}, map[string]string{"web.yaml": c.text})
			}
			before, r := load().Objects(), load()
			if c.isStored {
				c.stored = load().Objects()
			}
			site := Site{Connect: func() (store.Store, error) { return memstore.New(c.stored...), nil }}
			if c.isSubmitted {
				site.Submitted = func(*Result) ([]meta.Object, error) { return before, nil }
			}
			if err := r.HideValues(t.Context(), site); err != nil {
				t.Fatal(err)
			}
			if got, want := seenByViewers(t, r.Objects()), seenByViewers(t, before); got != want {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestPassedVariableIsNotLost(t *testing.T) {
	deploy := func(environment, dotEnv string, stored []meta.Object) ([]meta.Object, error) {
		r := loadPrivate(t, Options{}, map[string]string{".env": dotEnv, "compose.yaml": "services: {db: {image: db, environment: " + environment + "}}"})
		err := r.HideValues(t.Context(), Site{Connect: func() (store.Store, error) { return memstore.New(stored...), nil }})
		return r.Objects(), err
	}
	live, err := deploy("[PW, OPTIONAL]", "PW=hunter2", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		environment, dotEnv string
		isRefused           bool
	}{
		{"[PW, OPTIONAL]", "", true},
		{"{PW: }", "", true},
		{"[PW, OPTIONAL]", "PW=other", false},
		{"[PW, OPTIONAL]", "PW=", false},
		{"[OPTIONAL]", "", false},
	} {
		if _, err := deploy(c.environment, c.dotEnv, live); (err != nil) != c.isRefused {
			t.Errorf("%s with %q: error = %v", c.environment, c.dotEnv, err)
		}
	}
}
