package sops

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops/sopstest"
	"warren.io/warren/runtime/store"
)

func load(d *Decrypter, files map[string]string) (*loader.Result, error) {
	return loadAt(nil, d, files)
}

// loadAt loads files for a site, which may be nil.
func loadAt(site store.Store, d *Decrypter, files map[string]string) (*loader.Result, error) {
	tree := fstest.MapFS{}
	for name, content := range files {
		tree[name] = &fstest.MapFile{Data: []byte(content), Mode: 0o644}
	}
	o := loader.Options{FS: tree, Name: "shop", Values: map[string]string{"X": "substituted"}, Decrypter: d}
	if site != nil {
		o.Site = loader.SiteIn(site)
	}
	return loader.Load(context.Background(), o, ".")
}

func read(d *Decrypter, encrypted string) ([]meta.Object, error) {
	r, err := load(d, map[string]string{"site.yaml": encrypted})
	return r.Objects(), err
}

func manifestOf(kind, spec string) string {
	return "apiVersion: warren.io/v1\nkind: " + kind + "\nmetadata: {name: db, labels: {app: till}}\nspec: " + spec + "\n"
}

func TestSecretsGetTheValues(t *testing.T) {
	key := sopstest.NewKey(t)
	content := manifestOf("Secret", `{stringData: {password: "hunter2 ${X} $$ \" #", pin: 1234}, data: {der: /wA=}}`)
	for _, flags := range [][]string{nil, {"--encrypted-regex", "^(data|stringData)$"}} {
		encrypted := key.Encrypt(t, "site.yaml", content, flags...)
		objects, err := read(NewDecrypter(keysOf(key)), encrypted)
		if err != nil {
			t.Fatal(err)
		}
		s := objects[0].(*v1.Secret)
		if want := map[string]string{"password": `hunter2 substituted $$ " #`, "pin": "1234"}; !reflect.DeepEqual(s.Spec.StringData.Values, want) ||
			string(s.Spec.Data.Values["der"]) != "\xff\x00" || s.Metadata.Name != "db" || s.Metadata.Labels["app"] != "till" {
			t.Errorf("%v: %+v has %q and %q", flags, s.Metadata, s.Spec.StringData.Values, s.Spec.Data.Values)
		}
		if objects, err := read(WithoutKeys(), encrypted); err != nil || len(objects) != 1 {
			t.Errorf("%v without keys: %d objects, %v", flags, len(objects), err)
		}
	}
}

func TestVariablesMoveToASecret(t *testing.T) {
	key := sopstest.NewKey(t)
	content := manifestOf("Service",
		"{image: db, env: {PASSWORD: hunter2, USER: till}, sidecars: [{name: dump, image: x, env: {PASSWORD: other}}]}")
	objects, err := read(NewDecrypter(keysOf(key)), key.Encrypt(t, "site.yaml", content, "--encrypted-regex", "^PASSWORD$"))
	if err != nil {
		t.Fatal(err)
	}
	secret, spec := objects[0].(*v1.Secret), objects[1].(*v1.Service).Spec
	if want := map[string]string{"PASSWORD": "hunter2", "dump.PASSWORD": "other"}; !reflect.DeepEqual(secret.Spec.StringData.Values, want) {
		t.Errorf("the secret has %q", secret.Spec.StringData.Values)
	}
	want := v1.Env{{Name: "PASSWORD", Secret: "db.sops", Key: "PASSWORD"}, {Name: "USER", Value: "till"}}
	if !reflect.DeepEqual(spec.Env, want) ||
		spec.Sidecars[0].Env[0] != (v1.EnvVar{Name: "PASSWORD", Secret: "db.sops", Key: "dump.PASSWORD"}) {
		t.Errorf("the service has %+v and %+v", spec.Env, spec.Sidecars[0].Env)
	}
	if name := envSecretName(strings.Repeat("a", meta.MaxName)); meta.CheckName(name) != "" {
		t.Errorf("%s is not a valid name", name)
	}
}

func TestValuesGoNowhereElse(t *testing.T) {
	key := sopstest.NewKey(t)
	for _, c := range []struct{ content, field, want string }{
		{manifestOf("Config", "{data: {a: hunter2}}"), "data", "site.yaml:1: Config/db: spec.data.a would show the encrypted spec.data.a"},
		{manifestOf("Config", "{binaryData: {a: aHVudGVyMg==}}"), "binaryData", "spec.binaryData.a would show"},
		{strings.Replace(manifestOf("Camera", "{login: hunter2}"), "warren.io", "custom.warren.io", 1), "login",
			"Camera/db: spec would show the encrypted spec.login"},
		{manifestOf("Service", "{image: db, args: [hunter2]}"), "args", "spec.args[0] would show"},
		{manifestOf("Service", "{image: db, replicas: hunter2}"), "replicas", "<encrypted spec.replicas of site.yaml>"},
		{manifestOf("Secret", "{data: {a: hunter2}}"), "data", "is not valid base64"},
		{strings.Replace(manifestOf("Secret", "{}"), "labels", "annotations", 1), "annotations", "metadata.annotations.app would show"},
		{manifestOf("Service", "{image: db, env: {A: hunter2}}") + "---\n" + strings.Replace(manifestOf("Secret", "{}"), "db", "db.sops", 1),
			"env", "is already in the manifests"},
	} {
		_, err := read(NewDecrypter(keysOf(key)), key.Encrypt(t, "site.yaml", c.content, "--encrypted-regex", "^"+c.field+"$"))
		wantError(t, err, c.want)
	}
}

func archiveOf(t *testing.T, content []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	packed := gzip.NewWriter(&out)
	w := tar.NewWriter(packed)
	err := w.WriteHeader(&tar.Header{Name: "key.pem", Mode: 0o600, Size: int64(len(content))})
	_, failed := w.Write(content)
	if err := errors.Join(err, failed, w.Close(), packed.Close()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func TestEncryptedFileInAnArchive(t *testing.T) {
	key := sopstest.NewKey(t)
	d := NewDecrypter(keysOf(key))
	masked, err := d.mask("certs/key.pem", []byte(key.Encrypt(t, "key.pem", "hunter2")))
	if err != nil {
		t.Fatal(err)
	}
	config, secret, service := meta.New[v1.Config]("certs"), meta.New[v1.Secret]("certs"), meta.New[v1.Service]("web")
	config.Spec.Put("a", archiveOf(t, masked))
	secret.Spec.Put("a", archiveOf(t, masked))
	service.Spec.Mounts = []v1.Mount{{Path: "/certs", Volume: "certs", Seed: v1.VolumeSeed{Secret: "certs", Key: "a"}}}
	_, _, err = d.revealAll([]manifest.Document{{Object: config}})
	wantError(t, err, "would show the encrypted certs/key.pem")
	_, _, err = d.revealAll([]manifest.Document{{Object: secret}, {Object: service}})
	wantError(t, err, "the volume at /certs would store the encrypted certs/key.pem")
	_, _, err = d.revealAll([]manifest.Document{{Object: secret}})
	if err != nil || !bytes.Equal(secret.Spec.Data.Values["a"], archiveOf(t, []byte("hunter2"))) {
		t.Errorf("the archive does not have the plain text: %v", err)
	}
}
