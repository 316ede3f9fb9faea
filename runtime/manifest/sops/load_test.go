package sops

import (
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

// secretValues returns the values of all Secrets, and fails if another object has a password.
func secretValues(t *testing.T, objects []meta.Object) (all []string) {
	t.Helper()
	for _, o := range objects {
		s, ok := o.(*v1.Secret)
		if !ok {
			if text, err := meta.Encode(o); err != nil || strings.Contains(string(text), "hunter2") || tokenForm().Match(text) {
				t.Errorf("%s: %v", text, err)
			}
			continue
		}
		all = slices.AppendSeq(all, maps.Values(s.Spec.StringData.Values))
		for _, data := range s.Spec.Data.Values {
			all = append(all, string(data))
		}
	}
	slices.Sort(all)
	return all
}

func TestAllFormatsOfManifests(t *testing.T) {
	key := sopstest.NewKey(t)
	const settings = "# for the till\ndb:\n    password: 'hunter2: #'\n    port: 5432\n"
	for name, c := range map[string]struct {
		plain, encrypted map[string]string
		want             []string
	}{
		"Compose": {
			map[string]string{"compose.yaml": `
services:
  web: {image: web, env_file: web.env, environment: {URL: "db://till:${DB}@db"}, secrets: [key, settings]}
secrets: {key: {file: key.der}, settings: {file: settings.yaml}}`},
			map[string]string{".env": "DB=hunter2$$x\n", "web.env": "A='hunter2 a'\nB=\"hunter2 \\\"b\"\n", "key.der": "hunter2\xff",
				"settings.yaml": settings},
			[]string{settings, "db://till:hunter2$x@db", `hunter2 "b`, "hunter2 a", "hunter2\xff"},
		},
		"environment as a list": {
			map[string]string{"compose.yaml": "services: {web: {image: web}}"},
			map[string]string{"compose.override.yaml": "services: {web: {environment: [A=hunter2=$$a, B=hunter2b]}}"},
			[]string{"hunter2=$a", "hunter2b"},
		},
		"Kubernetes": {
			nil,
			map[string]string{"db.yaml": "apiVersion: v1\nkind: Secret\ntype: Opaque\nmetadata: {name: db}\ndata: {a: aHVudGVyMg==}\n",
				"more.json": `{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "more"}, "stringData": {"a": "hunter2b"}}`},
			[]string{"hunter2", "hunter2b"},
		},
		"kustomization": {
			map[string]string{"db.yaml": manifestOf("Secret", `{stringData: {a: "${A}"}}`),
				"kustomization.yaml": "resources: [db.yaml]\nvalues: [a.env]\nsecretGenerator: [{name: more, envs: [b.env], files: [c.txt]}]"},
			map[string]string{"a.env": "A=hunter2a\n", "b.env": "B=hunter2b\n", "c.txt": "hunter2c\n"},
			[]string{"hunter2a", "hunter2b", "hunter2c\n"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{}
			maps.Copy(files, c.plain)
			for name, content := range c.encrypted {
				files[name] = key.Encrypt(t, name, content)
			}
			r, err := load(NewDecrypter(keysOf(key)), files)
			if got := secretValues(t, r.Objects()); err != nil || !slices.Equal(got, c.want) {
				t.Errorf("error %v, values %q, want %q", err, got, c.want)
			}
			if r.Project != nil && len(r.Project.Objects) != len(r.Documents) {
				t.Errorf("the project has %d of %d objects", len(r.Project.Objects), len(r.Documents))
			}
			if closed, err := load(WithoutKeys(), files); err != nil || len(closed.Documents) != len(r.Documents) {
				t.Errorf("without keys: %d of %d objects, %v", len(closed.Documents), len(r.Documents), err)
			}
			r, err = load(NewDecrypter(keysOf(sopstest.NewKey(t))), files)
			if wantError(t, err, "it is encrypted for "+key.Public); len(r.Documents) > 0 {
				t.Errorf("%d objects with the wrong key", len(r.Documents))
			}
		})
	}
}

// An optional file that cannot be decrypted must not count as one that is missing.
func TestWrongKeyIsNeverPassedOver(t *testing.T) {
	key, other := sopstest.NewKey(t), sopstest.NewKey(t)
	for name, service := range map[string]string{
		".env":     `environment: {A: "${A:-default}"}`,
		"a.env":    "env_file: [{path: a.env, required: false}]",
		"conf/a":   "volumes: [./conf:/conf:ro]",
		"a.txt":    "volumes: [./a.txt:/a.txt:ro]",
		"any.yaml": "init: true",
	} {
		files := map[string]string{"compose.yaml": "services: {web: {image: web, " + service + "}}", name: key.Encrypt(t, name, "A=b: c\n")}
		_, err := load(NewDecrypter(keysOf(other)), files)
		wantError(t, err, name+": it is encrypted for")
		_, err = load(NewDecrypter(func() (Keys, error) { return Keys{}, os.ErrNotExist }), files)
		wantError(t, err, name+": it is encrypted with")
	}
}

func TestProfilesAreNotEncrypted(t *testing.T) {
	key := sopstest.NewKey(t)
	const env = "COMPOSE_PROFILES=till\nA=hunter2\n"
	files := map[string]string{"compose.yaml": "services: {web: {image: web}, till: {image: till, profiles: [till]}}",
		".env": key.Encrypt(t, ".env", env)}
	for _, d := range []*Decrypter{NewDecrypter(keysOf(key)), WithoutKeys()} {
		_, err := load(d, files)
		wantError(t, err, ".env: COMPOSE_PROFILES is encrypted")
	}
	files[".env"] = key.Encrypt(t, ".env", env, "--unencrypted-regex", "^COMPOSE_")
	if r, err := load(NewDecrypter(keysOf(key)), files); err != nil || len(r.Documents) != 2 {
		t.Errorf("%d objects, %v", len(r.Documents), err)
	}
}

func TestMountedDirectory(t *testing.T) {
	key := sopstest.NewKey(t)
	files := map[string]string{"certs/ca.pem": "open", "certs/private/key.pem": key.Encrypt(t, "key.pem", "hunter2"),
		"compose.yaml": "services: {web: {image: web, volumes: ['./certs:/certs:ro']}}"}
	r, err := load(NewDecrypter(keysOf(key)), files)
	values := secretValues(t, r.Objects())
	if err != nil || len(values) != 1 {
		t.Fatalf("%d values, %v", len(values), err)
	}
	if len(r.Warnings) > 0 {
		t.Errorf("warnings %v, want none", r.Warnings)
	}
	archive, err := gzip.NewReader(strings.NewReader(values[0]))
	if err != nil {
		t.Fatal(err)
	}
	if content, err := io.ReadAll(archive); err != nil || !strings.Contains(string(content), "\x00hunter2\x00") {
		t.Errorf("the archive lacks the plain text: %v", err)
	}
	files["compose.yaml"] = strings.Replace(files["compose.yaml"], ":ro", "", 1)
	_, err = load(NewDecrypter(keysOf(key)), files)
	wantError(t, err, "the volume at /certs would store the encrypted certs/private/key.pem")
}

func TestExampleNeedsKeys(t *testing.T) {
	for _, site := range []string{"north", "south", "harbour"} {
		o := loader.Options{FS: os.DirFS("../../../manifests/examples/shops"), Recursive: true}
		o.Decrypter = WithoutKeys()
		if r, err := loader.Load(t.Context(), o, "sites/"+site); err != nil || len(r.Warnings) > 0 {
			t.Errorf("%s: %v, warnings %v", site, err, r.Warnings)
		}
		o.Decrypter = NewDecrypter(keysOf())
		_, err := loader.Load(t.Context(), o, "sites/"+site)
		if wantError(t, err, "sites/"+site+"/secrets.env: it is encrypted with SOPS"); strings.Contains(err.Error(), "\n") {
			t.Errorf("the cause is not all that is reported: %v", err)
		}
	}
}

// The builder would put a token into the image, and succeed.
func TestBuildGetsNoEncryptedValue(t *testing.T) {
	key := sopstest.NewKey(t)
	env := key.Encrypt(t, ".env", "NPM=hunter2\n")
	for build, isRefused := range map[string]bool{
		"args: [NPM]": true, `args: {A: "x${NPM}"}`: true, "secrets: [npm]": true, `dockerfile_inline: "FROM ${NPM}"`: true, "args: [A=b]": false,
	} {
		r, err := load(NewDecrypter(keysOf(key)), map[string]string{".env": env,
			"compose.yaml": "services: {web: {build: {" + build + "}, environment: [NPM]}}\nsecrets: {npm: {environment: NPM}}"})
		if err != nil { // only somebody who builds is concerned
			t.Fatalf("%s: %v", build, err)
		}
		if said := fmt.Sprint(r.Builds()[0].Problems); strings.Contains(said, "the encrypted NPM of .env") != isRefused {
			t.Errorf("%s: %s", build, said)
		}
	}
}
